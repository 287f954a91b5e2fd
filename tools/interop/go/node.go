package main

import (
	"log"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// node drives a RawNode. All of it happens in run; whatever comes from elsewhere is handed in as a function.
type node struct {
	options  options
	raw      *raft.RawNode
	storage  *raft.MemoryStorage
	disk     *journal
	machine  *machine
	links    *links
	requests *requests
	work     chan func()
	// appends are writes of the asynchronous mode, done in order by a goroutine of their own.
	appends   chan *pb.Message
	confState *pb.ConfState
	applied   uint64
	// What was seen: memberships that were joint, and snapshots that were installed.
	joints, installed int
}

func newNode(o options, disk *journal, storage *raft.MemoryStorage) (*node, error) {
	n := &node{options: o, storage: storage, disk: disk, machine: newMachine(), confState: &pb.ConfState{}}
	n.work, n.appends = make(chan func(), 1024), make(chan *pb.Message, 1024)
	n.links, n.requests = newLinks(o.id, n), newRequests()
	snapshot, err := storage.Snapshot()
	if err != nil {
		return nil, err
	}
	if !raft.IsEmptySnap(snapshot) {
		if err := n.restore(snapshot); err != nil {
			return nil, err
		}
	}
	n.raw, err = raft.NewRawNode(&raft.Config{
		ID:                 o.id,
		ElectionTick:       o.election,
		HeartbeatTick:      o.heartbeat,
		Storage:            storage,
		Applied:            n.applied,
		AsyncStorageWrites: o.async,
		MaxSizePerMsg:      1 << 20,
		MaxInflightMsgs:    256,
		// As quorate has it: see docs/reference/interop.md.
		CheckQuorum:    true,
		PreVote:        true,
		ReadOnlyOption: raft.ReadOnlySafe,
		Logger:         &raft.DefaultLogger{Logger: log.Default()},
	})
	return n, err
}

func (n *node) run() {
	if n.options.async {
		go n.writeInOrder()
	}
	ticker := time.NewTicker(n.options.tick)
	for {
		select {
		case act := <-n.work:
			act()
		case <-ticker.C:
			n.raw.Tick()
			n.requests.expire(time.Now())
		}
		for n.raw.HasReady() {
			n.handle(n.raw.Ready())
		}
		n.includeNewMembers()
	}
}

// includeNewMembers makes a snapshot when somebody has joined since the last one: a new member takes none that it is not in.
func (n *node) includeNewMembers() {
	last, err := n.storage.Snapshot()
	must(err)
	known := last.GetMetadata().GetConfState()
	for _, id := range slices.Concat(n.confState.GetVoters(), n.confState.GetLearners()) {
		if !slices.Contains(known.GetVoters(), id) && !slices.Contains(known.GetLearners(), id) {
			_, err := n.takeSnapshot()
			must(err)
			return
		}
	}
}

func (n *node) handle(ready raft.Ready) {
	if n.options.async {
		for _, m := range ready.Messages {
			n.dispatch(m)
		}
		n.requests.confirmed(ready.ReadStates, n)
		return
	}
	must(n.disk.write(n.storage, ready.HardState, ready.Entries, ready.Snapshot))
	for _, m := range ready.Messages {
		n.links.send(m)
	}
	if !raft.IsEmptySnap(ready.Snapshot) {
		must(n.restore(ready.Snapshot))
		n.installed++
	}
	n.apply(ready.CommittedEntries)
	n.requests.confirmed(ready.ReadStates, n)
	n.raw.Advance(ready)
}

// dispatch does what a message of the asynchronous mode asks for: some of them are for this node's own disk and machine.
func (n *node) dispatch(m *pb.Message) {
	switch m.GetTo() {
	case raft.LocalAppendThread:
		n.appends <- m
	case raft.LocalApplyThread:
		n.apply(m.GetEntries())
		n.respond(m.GetResponses())
	default:
		n.links.send(m)
	}
}

func (n *node) writeInOrder() {
	for m := range n.appends {
		state := &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
		must(n.disk.write(n.storage, state, m.GetEntries(), m.GetSnapshot()))
		n.work <- func() {
			if !raft.IsEmptySnap(m.GetSnapshot()) {
				must(n.restore(m.GetSnapshot()))
				n.installed++
			}
			n.respond(m.GetResponses())
		}
	}
}

func (n *node) respond(responses []*pb.Message) {
	for _, m := range responses {
		if m.GetTo() == n.options.id {
			_ = n.raw.Step(m)
		} else {
			n.links.send(m)
		}
	}
}

func (n *node) restore(snapshot *pb.Snapshot) error {
	n.confState, n.applied = snapshot.GetMetadata().GetConfState(), snapshot.GetMetadata().GetIndex()
	return n.machine.restore(snapshot.GetData())
}

func (n *node) apply(entries []*pb.Entry) {
	for _, entry := range entries {
		switch entry.GetType() {
		case pb.EntryNormal:
			n.applyCommand(entry)
		case pb.EntryConfChange:
			change := &pb.ConfChange{}
			must(proto.Unmarshal(entry.GetData(), change))
			n.changed(n.raw.ApplyConfChange(change))
		case pb.EntryConfChangeV2:
			change := &pb.ConfChangeV2{}
			must(proto.Unmarshal(entry.GetData(), change))
			n.changed(n.raw.ApplyConfChange(change))
		}
		n.applied = entry.GetIndex()
	}
	n.requests.reached(n)
}

func (n *node) applyCommand(entry *pb.Entry) {
	// An entry without data is the one that a leader begins its term with; who takes part is for quorate's own nodes.
	if data := entry.GetData(); len(data) == 0 || data[0] == participants {
		return
	}
	bytes, err := openCommand(entry.GetData())
	must(err)
	one, count := n.machine.apply(bytes)
	n.requests.applied(one.ID, entry, count)
}

func (n *node) changed(state *pb.ConfState) {
	n.confState = state
	if len(state.GetVotersOutgoing()) > 0 {
		n.joints++
	}
}

// takeSnapshot makes one of what is applied, and gives up the log before it.
func (n *node) takeSnapshot() (uint64, error) {
	if last, err := n.storage.Snapshot(); err != nil || last.GetMetadata().GetIndex() >= n.applied {
		return last.GetMetadata().GetIndex(), err
	}
	term, err := n.storage.Term(n.applied)
	if err != nil {
		return 0, err
	}
	return n.applied, n.disk.writeSnapshot(n.storage, &pb.Snapshot{
		Data:     n.machine.snapshot(),
		Metadata: &pb.SnapshotMetadata{Index: new(n.applied), Term: new(term), ConfState: n.confState},
	})
}

// received is called by the links.
func (n *node) received(m *pb.Message) {
	n.work <- func() {
		// What raft refuses is late, or of somebody who is no member.
		_ = n.raw.Step(m)
	}
}

// lost is called by the links: raft may repeat the message.
func (n *node) lost(m *pb.Message) {
	n.work <- func() {
		n.raw.ReportUnreachable(m.GetTo())
		if m.GetType() == pb.MsgSnap {
			n.raw.ReportSnapshot(m.GetTo(), raft.SnapshotFailure)
		}
	}
}

// snapshotSent is called by the links.
func (n *node) snapshotSent(to uint64) {
	n.work <- func() { n.raw.ReportSnapshot(to, raft.SnapshotFinish) }
}

// asked is called by the links: a quorate node wants to have something proposed.
func (n *node) asked(question []byte, answer func([]byte)) {
	n.work <- func() { n.requests.question(question, answer, n) }
}

func (n *node) lead() (leader uint64, isSelf bool) {
	status := n.raw.BasicStatus()
	return status.Lead, status.RaftState == raft.StateLeader
}

const never = uint64(math.MaxUint64)
