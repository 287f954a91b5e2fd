package main

import (
	"fmt"
	"log"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// node drives a RawNode from the event loop in run. Other goroutines submit functions through work.
type node struct {
	options   options
	raw       *raft.RawNode
	storage   *raft.MemoryStorage
	disk      *wal
	machine   *machine
	transport *transport
	requests  *requests
	work      chan func()
	// appends queues storage writes for appendLoop in asynchronous mode.
	appends   chan *pb.Message
	confState *pb.ConfState
	applied   uint64
	// lastAppended is the index of the last entry in a Ready. On a leader it is the last log index, which RawNode does not expose.
	lastAppended uint64
	// Counters reported by status.
	jointConfigs, snapshotsInstalled int
}

func newNode(o options, disk *wal, storage *raft.MemoryStorage) (*node, error) {
	n := &node{options: o, storage: storage, disk: disk, machine: newMachine(), confState: &pb.ConfState{}}
	n.work, n.appends = make(chan func(), 1024), make(chan *pb.Message, 1024)
	n.transport, n.requests = newTransport(o.id, n), newRequests()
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
		// These match quorate's defaults. See docs/reference/interop.md.
		CheckQuorum:    true,
		PreVote:        true,
		ReadOnlyOption: raft.ReadOnlySafe,
		Logger:         &raft.DefaultLogger{Logger: log.Default()},
	})
	return n, err
}

func (n *node) run() {
	if n.options.async {
		go n.appendLoop()
	}
	ticker := time.NewTicker(n.options.tick)
	for {
		select {
		case task := <-n.work:
			task()
		case <-ticker.C:
			n.raw.Tick()
			n.requests.expire(time.Now())
		}
		for n.raw.HasReady() {
			n.handleReady(n.raw.Ready())
		}
		n.snapshotIfMembersAdded()
	}
}

// snapshotIfMembersAdded keeps the snapshot usable for new members: a node rejects a snapshot whose configuration omits it.
func (n *node) snapshotIfMembersAdded() {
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

func (n *node) handleReady(ready raft.Ready) {
	if count := len(ready.Entries); count > 0 {
		n.lastAppended = ready.Entries[count-1].GetIndex()
	}
	if n.options.async {
		for _, m := range ready.Messages {
			n.dispatch(m)
		}
		n.requests.confirmReads(ready.ReadStates, n)
		return
	}
	must(n.disk.write(n.storage, ready.HardState, ready.Entries, ready.Snapshot))
	for _, m := range ready.Messages {
		n.transport.send(m)
	}
	if !raft.IsEmptySnap(ready.Snapshot) {
		must(n.restore(ready.Snapshot))
		n.snapshotsInstalled++
	}
	n.apply(ready.CommittedEntries)
	n.requests.confirmReads(ready.ReadStates, n)
	n.raw.Advance(ready)
}

// dispatch routes a message in asynchronous mode to the WAL, the state machine or a peer.
func (n *node) dispatch(m *pb.Message) {
	switch m.GetTo() {
	case raft.LocalAppendThread:
		n.appends <- m
	case raft.LocalApplyThread:
		n.apply(m.GetEntries())
		n.respond(m.GetResponses())
	default:
		n.transport.send(m)
	}
}

func (n *node) appendLoop() {
	for m := range n.appends {
		state := &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
		must(n.disk.write(n.storage, state, m.GetEntries(), m.GetSnapshot()))
		n.work <- func() {
			if !raft.IsEmptySnap(m.GetSnapshot()) {
				must(n.restore(m.GetSnapshot()))
				n.snapshotsInstalled++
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
			n.transport.send(m)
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
			n.setConfState(n.raw.ApplyConfChange(change))
		case pb.EntryConfChangeV2:
			change := &pb.ConfChangeV2{}
			must(proto.Unmarshal(entry.GetData(), change))
			n.setConfState(n.raw.ApplyConfChange(change))
		}
		n.applied = entry.GetIndex()
	}
	n.requests.serveReads(n)
}

func (n *node) applyCommand(entry *pb.Entry) {
	bytes, err := decodeEntry(entry.GetData())
	must(err)
	if bytes == nil {
		return
	}
	cmd, count := n.machine.apply(bytes)
	n.requests.resolve(cmd.ID, count)
}

func (n *node) setConfState(state *pb.ConfState) {
	n.confState = state
	if len(state.GetVotersOutgoing()) > 0 {
		n.jointConfigs++
	}
}

// takeSnapshot snapshots the applied state, compacts the log and returns the snapshot index.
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

// The transport calls the following four methods from its own goroutines.

func (n *node) onMessage(m *pb.Message) {
	n.work <- func() {
		// Step errors, such as a response from a removed peer, are safe to ignore.
		_ = n.raw.Step(m)
	}
}

func (n *node) onDropped(m *pb.Message) {
	n.work <- func() {
		n.raw.ReportUnreachable(m.GetTo())
		if m.GetType() == pb.MsgSnap {
			n.raw.ReportSnapshot(m.GetTo(), raft.SnapshotFailure)
		}
	}
}

func (n *node) onSnapshotSent(to uint64) {
	n.work <- func() { n.raw.ReportSnapshot(to, raft.SnapshotFinish) }
}

func (n *node) onRequest(request []byte, respond func([]byte)) {
	n.work <- func() { respond(n.handleRequest(request)) }
}

// handleRequest appends the entries that a quorate follower forwarded, and refuses all other requests.
func (n *node) handleRequest(request []byte) []byte {
	header, payloads, err := decodeRequest(request)
	if err != nil || header.Type != "propose" || len(payloads) == 0 {
		return encodeRefusal("invalid-conf-change", "this node serves only propose requests")
	}
	// The follower submits the entries again once it applies a later term, so no other term may append them.
	if status := n.raw.BasicStatus(); status.RaftState != raft.StateLeader || status.GetTerm() != header.Term {
		return encodeRefusal("not-leader", fmt.Sprintf("this node is not the leader of term %d", header.Term))
	}
	// One message appends either all entries or none.
	m := &pb.Message{Type: pb.MsgProp.Enum(), From: new(n.options.id)}
	for _, data := range payloads {
		m.Entries = append(m.Entries, &pb.Entry{Data: data})
	}
	if err := n.raw.Step(m); err != nil {
		return encodeRefusal("no-leader", err.Error())
	}
	return encodeAppended(n.lastAppended + 1)
}
