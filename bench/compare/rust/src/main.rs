//! Measures speed, with the allocator as it is.

fn main() {
    bench_peer::serve(None);
}
