//! The worker that measures throughput, using the system allocator.

fn main() {
    bench_peer::serve(None);
}
