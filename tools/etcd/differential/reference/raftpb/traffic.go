package main

import (
	"fmt"
	"log"
	"os"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// maxPerType is the number of distinct messages to record for each type.
const maxPerType = 6

// cluster runs etcd/raft nodes and records their messages.
type cluster struct {
	nodes    map[uint64]*node
	isolated uint64
	sent     []*pb.Message
	counts   map[pb.MessageType]int
	seen     map[string]bool
	pending  []*pb.Message
}

type node struct {
	*raft.RawNode
	storage *raft.MemoryStorage
	state   *pb.ConfState
	applied uint64
}

// traffic records a cluster's elections, proposals, reads, leadership transfer, rejected append,
// snapshot and joint configuration change.
func traffic() []*pb.Message {
	raft.SetLogger(&raft.DefaultLogger{Logger: log.New(os.Stderr, "", 0)})
	c := &cluster{nodes: map[uint64]*node{}, counts: map[pb.MessageType]int{}, seen: map[string]bool{}}
	for id := uint64(1); id <= 3; id++ {
		c.add(id, []uint64{1, 2, 3})
	}
	must(c.nodes[1].Campaign())
	c.stabilize()
	for i := range 3 {
		must(c.nodes[1].Propose(fmt.Appendf(nil, "from the leader %d", i)))
		must(c.nodes[2].Propose(fmt.Appendf(nil, "from a follower %d", i)))
		c.stabilize()
	}
	c.nodes[2].ReadIndex([]byte("a read"))
	c.stabilize()
	c.nodes[1].Tick()
	c.stabilize()

	// Isolate node 3 and compact the log, so that it needs a snapshot.
	c.isolated = 3
	for i := range 4 {
		must(c.nodes[1].Propose(fmt.Appendf(nil, "while 3 is away %d", i)))
		c.stabilize()
	}
	leader := c.nodes[1]
	_, err := leader.storage.CreateSnapshot(leader.applied, leader.state, []byte("the state"))
	must(err)
	must(leader.storage.Compact(leader.applied))
	c.isolated = 0
	leader.Tick()
	c.stabilize()
	leader.ReportSnapshot(3, raft.SnapshotFinish)
	leader.Tick()
	c.stabilize()

	// Replace node 3 with node 4.
	c.add(4, nil)
	must(leader.ProposeConfChange(v2(pb.ConfChangeTransitionJointImplicit, []byte("replace"), single(pb.ConfChangeAddNode, 4), single(pb.ConfChangeRemoveNode, 3))))
	c.stabilize()
	leader.Tick()
	c.stabilize()
	must(c.nodes[2].ProposeConfChange(v1(pb.ConfChangeAddLearnerNode, 3, nil)))
	c.stabilize()

	c.nodes[4].TransferLeader(2)
	c.stabilize()
	c.nodes[4].TransferLeader(4)
	c.stabilize()
	// Node 2 campaigns with a stale log.
	c.isolated = 2
	must(c.nodes[4].Propose([]byte("that 2 does not have")))
	c.stabilize()
	c.isolated = 0
	for range 30 {
		c.nodes[1].Tick()
		c.nodes[2].Tick()
		c.nodes[3].Tick()
	}
	must(c.nodes[2].Campaign())
	c.stabilize()
	return c.sent
}

func (c *cluster) add(id uint64, voters []uint64) {
	storage := raft.NewMemoryStorage()
	state := &pb.ConfState{Voters: voters}
	if len(voters) > 0 {
		must(storage.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: u(1), Term: u(1), ConfState: state}}))
	}
	rn, err := raft.NewRawNode(&raft.Config{
		ID: id, ElectionTick: 10, HeartbeatTick: 1, Storage: storage, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16,
		PreVote: true, CheckQuorum: true,
	})
	must(err)
	c.nodes[id] = &node{RawNode: rn, storage: storage, state: state, applied: 1}
}

// stabilize processes Readys and delivers messages until none are left.
func (c *cluster) stabilize() {
	for busy := true; busy; {
		busy = false
		for id := uint64(1); id <= uint64(len(c.nodes)); id++ {
			if n := c.nodes[id]; n.HasReady() {
				busy = true
				c.handleReady(n)
			}
		}
		pending := c.pending
		c.pending = nil
		for _, m := range pending {
			busy = true
			if n, ok := c.nodes[m.GetTo()]; ok && m.GetTo() != c.isolated && m.GetFrom() != c.isolated {
				_ = n.Step(m)
			}
		}
	}
}

func (c *cluster) handleReady(n *node) {
	rd := n.Ready()
	if !raft.IsEmptySnap(rd.Snapshot) {
		must(n.storage.ApplySnapshot(rd.Snapshot))
		n.state, n.applied = rd.Snapshot.GetMetadata().GetConfState(), rd.Snapshot.GetMetadata().GetIndex()
	}
	must(n.storage.Append(rd.Entries))
	if !raft.IsEmptyHardState(rd.HardState) {
		must(n.storage.SetHardState(rd.HardState))
	}
	for _, m := range rd.Messages {
		c.record(m)
		c.pending = append(c.pending, proto.Clone(m).(*pb.Message))
	}
	for _, e := range rd.CommittedEntries {
		n.applied = e.GetIndex()
		switch e.GetType() {
		case pb.EntryConfChange:
			cc := &pb.ConfChange{}
			must(proto.Unmarshal(e.GetData(), cc))
			n.state = n.ApplyConfChange(cc)
		case pb.EntryConfChangeV2:
			cc := &pb.ConfChangeV2{}
			must(proto.Unmarshal(e.GetData(), cc))
			n.state = n.ApplyConfChange(cc)
		}
	}
	n.Advance(rd)
}

// record keeps the first few messages of each type, and all with a conf change, a context or a rejection.
func (c *cluster) record(m *pb.Message) {
	t := m.GetType()
	alwaysRecord := len(m.GetContext()) > 0 || m.GetReject()
	for _, e := range m.GetEntries() {
		alwaysRecord = alwaysRecord || e.GetType() != pb.EntryNormal
	}
	if key := marshal(m); !c.seen[key] && (alwaysRecord || c.counts[t] < maxPerType) {
		c.seen[key] = true
		c.counts[t]++
		c.sent = append(c.sent, proto.Clone(m).(*pb.Message))
	}
}
