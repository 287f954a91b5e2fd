// Command go is a complete small node on etcd-io/raft, which joins a cluster of quorate nodes: `npm run interop`.
//
// It keeps its log on disk, carries messages over the framed socket of ../framing.ts, and does what it is told on its standard
// input, a line of JSON each: control.go. What is committed is quorate's own envelope around a command: envelope.go.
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
	options := readOptions()
	log.SetPrefix(fmt.Sprintf("node %d: ", options.id))
	raft.SetLogger(&raft.DefaultLogger{Logger: log.Default()})
	disk, storage, err := openJournal(filepath.Join(options.data, fmt.Sprintf("node-%d.journal", options.id)))
	must(err)
	if len(options.voters) > 0 {
		must(disk.bootstrap(storage, options.voters))
	}
	listener, err := net.Listen("tcp", options.listen)
	must(err)
	n, err := newNode(options, disk, storage)
	must(err)
	go n.links.accept(listener)
	go readControl(os.Stdin, n)
	n.say(map[string]any{"listening": listener.Addr().(*net.TCPAddr).Port})
	n.run()
}

func readOptions() options {
	var o options
	var voters string
	var tickMs int
	flag.Uint64Var(&o.id, "id", 0, "this node's id")
	flag.StringVar(&o.listen, "listen", "127.0.0.1:0", "where to listen")
	flag.StringVar(&o.data, "data", ".", "the folder of the journal")
	flag.StringVar(&voters, "voters", "", "the first voters, with commas; none for a node that is to be added")
	flag.IntVar(&tickMs, "tick-ms", 20, "the length of a tick")
	flag.IntVar(&o.heartbeat, "heartbeat", 5, "ticks between heartbeats")
	flag.IntVar(&o.election, "election", 25, "ticks until an election")
	flag.BoolVar(&o.async, "async", false, "write asynchronously")
	flag.Parse()
	o.tick = time.Duration(tickMs) * time.Millisecond
	for _, word := range strings.FieldsFunc(voters, func(r rune) bool { return r == ',' }) {
		id, err := strconv.ParseUint(word, 10, 64)
		must(err)
		o.voters = append(o.voters, id)
	}
	return o
}

// must ends the process on what a node cannot go on after: it starts again from its disk.
func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
