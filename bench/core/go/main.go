// The benchmark worker for etcd-io/raft. See ../protocol.ts for the requests and responses.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
)

// Entries to commit between clock reads.
const chunk = 500

type state struct {
	Applied      []uint64 `json:"applied"`
	PayloadBytes []uint64 `json:"payloadBytes"`
}

type runResponse struct {
	Entries   uint64 `json:"entries"`
	CPUMicros int64  `json:"cpuMicros"`
	state
}

func main() {
	respond(map[string]string{"version": raftVersion(), "runtime": runtime.Version()})
	var c *cluster
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		command, rest, _ := strings.Cut(lines.Text(), " ")
		switch command {
		case "load":
			var l load
			_, err := fmt.Sscan(rest, &l.nodes, &l.inFlight, &l.payloadBytes, &l.compactEvery)
			must(err)
			l.batched = slices.Contains(os.Args, "--batched")
			c = newCluster(l)
			// Collect the previous cluster before measuring this one.
			runtime.GC()
			respond(map[string]int{"nodes": l.nodes})
		case "run":
			var milliseconds int64
			_, err := fmt.Sscan(rest, &milliseconds)
			must(err)
			respond(runFor(c, milliseconds*1000))
		default:
			panic("unknown request: " + command)
		}
	}
}

// runFor runs the cluster for micros microseconds of CPU time.
func runFor(c *cluster, micros int64) runResponse {
	before := c.committed
	cpu := cpuMicros()
	for cpuMicros()-cpu < micros {
		c.run(chunk)
	}
	c.drain()
	return runResponse{c.committed - before, cpuMicros() - cpu, c.state()}
}

// cpuMicros returns the CPU time of all threads, including garbage collection.
func cpuMicros() int64 {
	var usage syscall.Rusage
	must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return (usage.Utime.Nano() + usage.Stime.Nano()) / 1000
}

func raftVersion() string {
	info, ok := debug.ReadBuildInfo()
	if ok {
		for _, module := range info.Deps {
			if module.Path == "go.etcd.io/raft/v3" {
				return strings.TrimPrefix(module.Version, "v")
			}
		}
	}
	panic("built without modules")
}

func respond(response any) {
	must(json.NewEncoder(os.Stdout).Encode(response))
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
