// Package reference runs scripts on etcd/raft and returns the output of each command.
//
// It is built with `go test -c` because rafttest requires a *testing.T. It reads one JSON request per line
// from stdin and writes one JSON response per line to stdout. Lines printed by the testing package never
// start with a brace.
package reference

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// skipped is returned by a handler for a command that it did not run.
const skipped = "<skipped>"

// scriptTimeout catches infinite loops that make no storage calls, which the meter cannot detect.
const scriptTimeout = 10 * time.Second

// request is one script, without outputs.
type request struct {
	ID     int    `json:"id"`
	Folder string `json:"folder"`
	Script string `json:"script"`
}

// response is the result of a script.
type response struct {
	ID int `json:"id"`
	// Outputs has one element per command, which is nil if the command was skipped.
	Outputs []*string `json:"outputs"`
	// Abort is set if the script stopped early.
	Abort *abort `json:"abort"`
	// Coverage is set for interaction scripts.
	Coverage *coverage `json:"coverage"`
	// Last is set if the process exits after this response, which is the only way to stop an infinite loop.
	Last bool `json:"last"`
}

// abort is the reason why the script stopped at the command after the last output. See reference.ts for the
// kinds.
type abort struct {
	Kind string `json:"kind"`
	Text string `json:"text"`
}

// handler runs the commands of one script.
type handler interface {
	handle(t *testing.T, d *datadriven.TestData) string
	coverage() *coverage
}

func newHandler(folder string) handler {
	switch folder {
	case "interaction":
		return newCluster()
	case "quorum":
		return quorumHandler{}
	case "confchange":
		return newConfChangeHandler()
	}
	panic(fmt.Sprintf("no such folder: %s", folder))
}

func TestServe(t *testing.T) {
	out := json.NewEncoder(os.Stdout)
	in := bufio.NewReader(os.Stdin)
	for {
		line, err := in.ReadBytes('\n')
		if err != nil {
			return
		}
		var req request
		if err := json.Unmarshal(line, &req); err != nil {
			panic(err)
		}
		if err := out.Encode(serve(t, out, req)); err != nil {
			panic(err)
		}
	}
}

// serve runs one script. On a timeout, it writes the response itself and exits the process.
func serve(t *testing.T, out *json.Encoder, req request) response {
	var lock sync.Mutex
	result := response{ID: req.ID, Outputs: []*string{}}
	watchdog := time.AfterFunc(scriptTimeout, func() {
		lock.Lock()
		result.Abort = &abort{Kind: "livelock", Text: fmt.Sprintf("not done after %v", scriptTimeout)}
		result.Last = true
		_ = out.Encode(result)
		os.Exit(0)
	})
	defer watchdog.Stop()
	h := newHandler(req.Folder)
	t.Run(fmt.Sprint(req.ID), func(t *testing.T) {
		datadriven.RunTestFromString(t, req.Script, func(t *testing.T, d *datadriven.TestData) string {
			if result.Abort != nil {
				return d.Expected
			}
			output, aborted := runCommand(t, h, d, &result)
			lock.Lock()
			defer lock.Unlock()
			result.Abort = aborted
			if output == skipped {
				result.Outputs = append(result.Outputs, nil)
			} else if aborted == nil {
				result.Outputs = append(result.Outputs, &output)
			}
			// The caller compares the outputs, so always satisfy datadriven.
			return d.Expected
		})
	})
	result.Coverage = h.coverage()
	return result
}

// runCommand runs one command and recovers from panics. t.Fatal exits the goroutine, so that case is stored
// in result.
func runCommand(t *testing.T, h handler, d *datadriven.TestData, result *response) (output string, aborted *abort) {
	returned := false
	defer func() {
		recovered := recover()
		switch recovered := recovered.(type) {
		case nil:
			if !returned {
				result.Abort = &abort{Kind: "invalid", Text: d.Cmd}
			}
		case stop:
			aborted = &abort{Kind: recovered.kind, Text: recovered.text}
		default:
			aborted = &abort{Kind: "panic", Text: fmt.Sprint(recovered)}
		}
	}()
	output = h.handle(t, d)
	returned = true
	return output, nil
}

// stop is the panic value with which the harness aborts a script.
type stop struct{ kind, text string }
