package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"
)

// controlRequest is one JSON line on stdin. The response on stdout carries the same id.
type controlRequest struct {
	ID        uint64            `json:"id"`
	Op        string            `json:"op"`
	Addresses map[uint64]string `json:"addresses"`
	Command   string            `json:"command"`
	Key       string            `json:"key"`
	To        uint64            `json:"to"`
	Changes   []struct {
		Type string `json:"type"`
		Node uint64 `json:"node"`
	} `json:"changes"`
}

type confState struct {
	Voters         []uint64 `json:"voters"`
	VotersOutgoing []uint64 `json:"votersOutgoing"`
	Learners       []uint64 `json:"learners"`
	LearnersNext   []uint64 `json:"learnersNext"`
	AutoLeave      bool     `json:"autoLeave"`
}

// readControl passes requests to the event loop. It exits the process at end of input, so the node never outlives its parent.
func readControl(in io.Reader, n *node) {
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 1<<24)
	for lines.Scan() {
		var req controlRequest
		must(json.Unmarshal(lines.Bytes(), &req))
		n.work <- func() { n.handleControl(req) }
	}
	os.Exit(0)
}

var stdoutMu sync.Mutex

func (n *node) printJSON(value map[string]any) {
	line, err := json.Marshal(value)
	must(err)
	stdoutMu.Lock()
	defer stdoutMu.Unlock()
	fmt.Println(string(line))
}

func (n *node) handleControl(req controlRequest) {
	done := func(result any) { n.printJSON(map[string]any{"id": req.ID, "result": result}) }
	fail := func(message string) { n.printJSON(map[string]any{"id": req.ID, "error": message}) }
	finish := func(err error, result any) {
		if err != nil {
			fail(err.Error())
		} else {
			done(result)
		}
	}
	switch req.Op {
	case "peers":
		n.transport.setAddresses(req.Addresses)
		done(true)
	case "status":
		done(n.status())
	case "dump":
		done(n.machine.dump())
	case "propose":
		applied := func(count uint64) { done(count) }
		if err := n.requests.propose([]byte(req.Command), n, applied, fail); err != nil {
			fail(err.Error())
		}
	case "read":
		n.requests.read(n, func() { done(n.machine.values[req.Key]) }, fail)
	case "transfer":
		n.raw.TransferLeader(req.To)
		done(true)
	case "change":
		change, err := n.change(req)
		if err == nil {
			err = n.raw.ProposeConfChange(change)
		}
		finish(err, true)
	case "snapshot":
		index, err := n.takeSnapshot()
		finish(err, index)
	default:
		fail("unknown operation: " + req.Op)
	}
}

func (n *node) change(req controlRequest) (*pb.ConfChangeV2, error) {
	change := &pb.ConfChangeV2{}
	for _, single := range req.Changes {
		kind, ok := map[string]pb.ConfChangeType{
			"AddNode": pb.ConfChangeAddNode, "RemoveNode": pb.ConfChangeRemoveNode, "AddLearnerNode": pb.ConfChangeAddLearnerNode,
		}[single.Type]
		if !ok {
			return nil, fmt.Errorf("unknown change type: %s", single.Type)
		}
		change.Changes = append(change.Changes, &pb.ConfChangeSingle{Type: kind.Enum(), NodeId: new(single.Node)})
	}
	return change, nil
}

func (n *node) status() map[string]any {
	status := n.raw.BasicStatus()
	last, err := n.storage.LastIndex()
	must(err)
	first, err := n.storage.FirstIndex()
	must(err)
	state := n.confState
	return map[string]any{
		"role":       map[string]string{"StateLeader": "leader", "StateFollower": "follower", "StateCandidate": "candidate", "StatePreCandidate": "pre-candidate"}[status.RaftState.String()],
		"term":       status.GetTerm(),
		"leader":     status.Lead,
		"commit":     status.GetCommit(),
		"applied":    n.applied,
		"firstIndex": first,
		"lastIndex":  last,
		"confState": confState{
			nonNil(state.GetVoters()), nonNil(state.GetVotersOutgoing()), nonNil(state.GetLearners()), nonNil(state.GetLearnersNext()), state.GetAutoLeave(),
		},
		"jointConfigs":       n.jointConfigs,
		"snapshotsInstalled": n.snapshotsInstalled,
		"machine":            map[string]any{"count": n.machine.count, "checksum": n.machine.checksum},
	}
}

// nonNil copies ids so that an empty list encodes as [] instead of null.
func nonNil(ids []uint64) []uint64 {
	return append([]uint64{}, ids...)
}
