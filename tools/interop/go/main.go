// This program is a minimal etcd-io/raft node that joins a cluster of quorate nodes in `npm run interop`.
//
// It persists its log (wal.go), exchanges messages over TCP (transport.go), uses RaftNode's entry and snapshot
// encodings (envelope.go), and is controlled by JSON lines on stdin (control.go).
package main

import (
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
)

type options struct {
	id        uint64
	listen    string
	data      string
	voters    []uint64
	tick      time.Duration
	heartbeat int
	election  int
	async     bool
}

func main() {
	log.SetFlags(0)
	options := parseOptions()
	log.SetPrefix(fmt.Sprintf("node %d: ", options.id))
	raft.SetLogger(&raft.DefaultLogger{Logger: log.Default()})
	disk, storage, err := openWAL(filepath.Join(options.data, fmt.Sprintf("node-%d.wal", options.id)))
	must(err)
	if len(options.voters) > 0 {
		must(disk.bootstrap(storage, options.voters))
	}
	listener, err := net.Listen("tcp", options.listen)
	must(err)
	n, err := newNode(options, disk, storage)
	must(err)
	go n.transport.accept(listener)
	go readControl(os.Stdin, n)
	n.printJSON(map[string]any{"listening": listener.Addr().(*net.TCPAddr).Port})
	n.run()
}

func parseOptions() options {
	var o options
	var voters string
	var tickMs int
	flag.Uint64Var(&o.id, "id", 0, "this node's id")
	flag.StringVar(&o.listen, "listen", "127.0.0.1:0", "listen address")
	flag.StringVar(&o.data, "data", ".", "data directory")
	flag.StringVar(&voters, "voters", "", "comma-separated initial voters; empty to join an existing cluster")
	flag.IntVar(&tickMs, "tick-ms", 20, "tick interval in milliseconds")
	flag.IntVar(&o.heartbeat, "heartbeat", 5, "heartbeat interval in ticks")
	flag.IntVar(&o.election, "election", 25, "election timeout in ticks")
	flag.BoolVar(&o.async, "async", false, "write asynchronously")
	flag.Parse()
	o.tick = time.Duration(tickMs) * time.Millisecond
	for _, arg := range strings.FieldsFunc(voters, func(r rune) bool { return r == ',' }) {
		id, err := strconv.ParseUint(arg, 10, 64)
		must(err)
		o.voters = append(o.voters, id)
	}
	return o
}

// must exits the process on an unrecoverable error.
func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
