// Command peer drives a group on etcd-io/raft for `npm run bench:peers`: a word and numbers a line on its standard input, and
// a line of JSON each on its standard output (../answers.ts).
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
	"time"
)

// Entries between two looks at the clock.
const chunk = 500

type state struct {
	Applied      []uint64 `json:"applied"`
	PayloadBytes []uint64 `json:"payloadBytes"`
}

type ran struct {
	Entries    uint64 `json:"entries"`
	WallMicros int64  `json:"wallMicros"`
	CPUMicros  int64  `json:"cpuMicros"`
	state
}

type allocated struct {
	BytesPerEntry float64 `json:"bytesPerEntry"`
	state
}

func main() {
	say(map[string]string{"peer": "etcd-io/raft", "version": raftVersion(), "runtime": runtime.Version()})
	var group *cluster
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		word, rest, _ := strings.Cut(lines.Text(), " ")
		switch word {
		case "load":
			var l load
			_, err := fmt.Sscan(rest, &l.nodes, &l.outstanding, &l.payloadBytes, &l.compactEvery)
			must(err)
			l.together = slices.Contains(os.Args, "--together")
			group = newCluster(l)
			// What the last group has left is not this one's to clear away.
			runtime.GC()
			say(map[string]int{"nodes": l.nodes})
		case "run":
			var milliseconds int64
			_, err := fmt.Sscan(rest, &milliseconds)
			must(err)
			say(runFor(group, milliseconds*1000))
		case "allocation":
			var entries uint64
			_, err := fmt.Sscan(rest, &entries)
			must(err)
			say(allocation(group, entries))
		default:
			panic("no such word: " + word)
		}
	}
}

// runFor goes on for some time of the processor.
func runFor(group *cluster, micros int64) ran {
	before := group.committed
	cpu, wall := cpuMicros(), time.Now()
	for cpuMicros()-cpu < micros {
		group.run(chunk)
	}
	group.drain()
	return ran{group.committed - before, time.Since(wall).Microseconds(), cpuMicros() - cpu, group.state()}
}

// allocation measures what is allocated for an entry over all nodes, its payload aside.
func allocation(group *cluster, entries uint64) allocated {
	payloads := make([][]byte, 0, entries)
	before := totalAlloc()
	for i := range entries {
		payloads = append(payloads, newPayload(group.load.payloadBytes, i))
	}
	between := totalAlloc()
	runtime.KeepAlive(payloads)
	group.drain()
	start, committed := totalAlloc(), group.committed
	group.run(entries)
	group.drain()
	all := float64(totalAlloc()-start) / float64(group.committed-committed)
	return allocated{all - float64(between-before)/float64(entries), group.state()}
}

func totalAlloc() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// cpuMicros is of all threads: collection of garbage is in it.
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

func say(answer any) {
	must(json.NewEncoder(os.Stdout).Encode(answer))
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
