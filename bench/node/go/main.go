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
}

type node interface {
	isLeader() bool
	// propose returns once the command is applied on this node.
	propose(command []byte) error
	// read performs a linearizable read.
	read() error
}

func main() {
	// dragonboat logs to stdout, which is reserved for responses.
	responses := json.NewEncoder(os.Stdout)
	os.Stdout = os.Stderr

	var o options
	must(json.Unmarshal([]byte(os.Args[2]), &o))
	machine := new(stateMachine)
	var n node
	var module string
	switch os.Args[1] {
	case "dragonboat":
		n, module = startDragonboat(o, machine), "github.com/lni/dragonboat/v3"
	case "hashicorp":
		n, module = startHashicorp(o, machine), "github.com/hashicorp/raft"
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
			must(responses.Encode(status(n, machine)))
		case "propose":
			_, err := fmt.Sscan(rest, &milliseconds, &inFlight, &size)
			must(err)
			must(responses.Encode(runFor(milliseconds, inFlight, func() error {
				i := int(sequence.Add(1))
				offset := i % (len(pool) / size) * size
				return n.propose(pool[offset : offset+size])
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

func status(n node, machine *stateMachine) map[string]any {
	current := machine.state()
	var usage syscall.Rusage
	must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return map[string]any{
		"isLeader":  n.isLeader(),
		"cpuMicros": (usage.Utime.Nano() + usage.Stime.Nano()) / 1000,
		"commands":  current.Commands,
		"bytes":     current.Bytes,
		"hash":      current.Hash,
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
