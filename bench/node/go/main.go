// One process of a dragonboat or hashicorp/raft cluster. See ../protocol.ts for the requests and responses.
package main

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// The same values as quorate's defaults.
const (
	heartbeatInterval = 100 * time.Millisecond
	electionTimeout   = time.Second
	requestTimeout    = 10 * time.Second
)

// The same value as in ../load.ts.
const retryDelay = 50 * time.Millisecond

// Payloads are consecutive slices of this many random bytes, so that a storage engine cannot compress them.
const payloadPoolBytes = 4 << 20

type options struct {
	Name      string
	Directory string
	Members   map[string]string
	// Groups is 0 for a plain node, which has one group and no quiescence. Only dragonboat supports other values.
	Groups int
	// Only dragonboat supports other values than the defaults.
	HeartbeatIntervalMs, ElectionTimeoutMs uint64
}

type node interface {
	isLeader(group int) bool
	// propose returns once the command is applied on this node.
	propose(group int, command []byte) error
	// read performs a linearizable read.
	read() error
}

func main() {
	// dragonboat logs to stdout, which is reserved for responses.
	responses := json.NewEncoder(os.Stdout)
	os.Stdout = os.Stderr

	o := options{
		HeartbeatIntervalMs: uint64(heartbeatInterval.Milliseconds()),
		ElectionTimeoutMs:   uint64(electionTimeout.Milliseconds()),
	}
	must(json.Unmarshal([]byte(os.Args[2]), &o))
	machines := make([]stateMachine, max(o.Groups, 1))
	var n node
	var module string
	switch os.Args[1] {
	case "dragonboat":
		n, module = startDragonboat(o, machines), "github.com/lni/dragonboat/v3"
	case "hashicorp":
		n, module = startHashicorp(o, &machines[0]), "github.com/hashicorp/raft"
	default:
		log.Fatalf("unknown library %q", os.Args[1])
	}
	must(responses.Encode(map[string]string{"version": moduleVersion(module), "runtime": runtime.Version()}))

	pool := make([]byte, payloadPoolBytes)
	rand.Read(pool)
	var sequence atomic.Int64
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		request, rest, _ := strings.Cut(lines.Text(), " ")
		var milliseconds, inFlight, size int
		switch request {
		case "status":
			must(responses.Encode(status(n, machines)))
		case "balance":
			n.(dragonboatNode).balance()
			must(responses.Encode(struct{}{}))
		case "propose":
			_, err := fmt.Sscan(rest, &milliseconds, &inFlight, &size)
			must(err)
			groups := ledGroups(n, len(machines))
			if len(groups) == 0 {
				log.Fatal("cannot propose: this process leads no group")
			}
			must(responses.Encode(runFor(milliseconds, inFlight, func() error {
				i := int(sequence.Add(1))
				offset := i % (len(pool) / size) * size
				return n.propose(groups[i%len(groups)], pool[offset:offset+size])
			})))
		case "read":
			_, err := fmt.Sscan(rest, &milliseconds, &inFlight)
			must(err)
			must(responses.Encode(runFor(milliseconds, inFlight, n.read)))
		default:
			log.Fatalf("unknown request %q", request)
		}
	}
}

// runFor keeps inFlight operations running for the given time, then waits for the remaining ones.
func runFor(milliseconds, inFlight int, operation func() error) map[string]any {
	start := time.Now()
	duration := time.Duration(milliseconds) * time.Millisecond
	var operations, failures atomic.Int64
	var firstError string
	var callers sync.WaitGroup
	for range inFlight {
		callers.Go(func() {
			for first := true; first || time.Since(start) < duration; first = false {
				err := operation()
				if err == nil {
					operations.Add(1)
					continue
				}
				if failures.Add(1) == 1 {
					firstError = err.Error()
				}
				time.Sleep(retryDelay)
			}
		})
	}
	callers.Wait()
	return map[string]any{
		"operations": operations.Load(),
		"failures":   failures.Load(),
		"firstError": firstError,
		"wallMicros": time.Since(start).Microseconds(),
	}
}

func ledGroups(n node, count int) []int {
	var groups []int
	for group := range count {
		if n.isLeader(group) {
			groups = append(groups, group)
		}
	}
	return groups
}

func status(n node, machines []stateMachine) map[string]any {
	var total state
	for group := range machines {
		s := machines[group].state()
		total.Commands += s.Commands
		total.Bytes += s.Bytes
		total.Hash = total.Hash*31 + s.Hash
	}
	var usage syscall.Rusage
	must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return map[string]any{
		"leaders":   len(ledGroups(n, len(machines))),
		"cpuMicros": (usage.Utime.Nano() + usage.Stime.Nano()) / 1000,
		"commands":  total.Commands,
		"bytes":     total.Bytes,
		"hash":      total.Hash,
	}
}

func moduleVersion(path string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == path {
				return strings.TrimPrefix(module.Version, "v")
			}
		}
	}
	panic("built without " + path)
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
