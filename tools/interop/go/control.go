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

// order is a line that says what to do. Its answer has the same number.
type order struct {
	Number    uint64            `json:"number"`
	Do        string            `json:"do"`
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

// readControl ends the process when its input ends: nobody is left to tell it anything.
func readControl(in io.Reader, n *node) {
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 1<<24)
	for lines.Scan() {
		var one order
		must(json.Unmarshal(lines.Bytes(), &one))
		n.work <- func() { n.obey(one) }
	}
	os.Exit(0)
}

var saying sync.Mutex

func (n *node) say(what map[string]any) {
	line, err := json.Marshal(what)
	must(err)
	saying.Lock()
	defer saying.Unlock()
	fmt.Println(string(line))
}

func (n *node) obey(one order) {
	done := func(result any) { n.say(map[string]any{"number": one.Number, "result": result}) }
	failed := func(why string) { n.say(map[string]any{"number": one.Number, "error": why}) }
	after := func(err error, result any) {
		if err != nil {
			failed(err.Error())
		} else {
			done(result)
		}
	}
	switch one.Do {
	case "peers":
		n.links.setAddresses(one.Addresses)
		done(true)
	case "status":
		done(n.status())
	case "image":
		done(n.machine.image())
	case "propose":
		applied := func(_ *pb.Entry, count uint64) { done(count) }
		if err := n.requests.propose(sealCommand([]byte(one.Command)), n, applied, failed); err != nil {
			failed(err.Error())
		}
	case "read":
		n.requests.read(n, func() { done(n.machine.values[one.Key]) }, failed)
	case "transfer":
		n.raw.TransferLeader(one.To)
		done(true)
	case "change":
		change, err := n.change(one)
		if err == nil {
			err = n.raw.ProposeConfChange(change)
		}
		after(err, true)
	case "snapshot":
		index, err := n.takeSnapshot()
		after(err, index)
	default:
		failed("there is no such order: " + one.Do)
	}
}

func (n *node) change(one order) (*pb.ConfChangeV2, error) {
	change := &pb.ConfChangeV2{}
	for _, single := range one.Changes {
		kind, isKnown := map[string]pb.ConfChangeType{
			"AddNode": pb.ConfChangeAddNode, "RemoveNode": pb.ConfChangeRemoveNode, "AddLearnerNode": pb.ConfChangeAddLearnerNode,
		}[single.Type]
		if !isKnown {
			return nil, fmt.Errorf("there is no such change: %s", single.Type)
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
			list(state.GetVoters()), list(state.GetVotersOutgoing()), list(state.GetLearners()), list(state.GetLearnersNext()), state.GetAutoLeave(),
		},
		"joints":    n.joints,
		"installed": n.installed,
		"machine":   map[string]any{"count": n.machine.count, "digest": n.machine.digest},
	}
}

// list is never null in JSON.
func list(ids []uint64) []uint64 {
	return append([]uint64{}, ids...)
}
