package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"log"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

type load struct {
	nodes        int
	inFlight     uint64
	payloadBytes int
	compactEvery uint64
	// Submit all proposals of a round in one MsgProp.
	batched bool
}

type member struct {
	raw     *raft.RawNode
	storage *raft.MemoryStorage
	inbox   []*pb.Message
	// The applied index, and the number and total size of applied commands.
	index, commands, bytes uint64
	confState              *pb.ConfState
}

// cluster runs in one goroutine and is led by node 1. Messages are passed by reference.
type cluster struct {
	load                load
	members             []*member
	proposed, committed uint64
}

func newCluster(l load) *cluster {
	c := &cluster{load: l}
	voters := make([]uint64, l.nodes)
	for i := range voters {
		voters[i] = uint64(i + 1)
	}
	confState := &pb.ConfState{Voters: voters}
	for _, id := range voters {
		storage := raft.NewMemoryStorage()
		must(storage.ApplySnapshot(&pb.Snapshot{
			Metadata: &pb.SnapshotMetadata{Index: new(uint64(1)), Term: new(uint64(1)), ConfState: confState},
		}))
		raw, err := raft.NewRawNode(&raft.Config{
			ID:              id,
			ElectionTick:    10,
			HeartbeatTick:   1,
			Storage:         storage,
			Applied:         1,
			MaxSizePerMsg:   1 << 20,
			MaxInflightMsgs: 256,
			CheckQuorum:     true,
			PreVote:         true,
			Logger:          &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
		})
		must(err)
		c.members = append(c.members, &member{raw: raw, storage: storage, index: 1, confState: confState})
	}
	must(c.members[0].raw.Campaign())
	c.drain()
	if c.members[0].raw.BasicStatus().RaftState != raft.StateLeader {
		panic("node 1 was not elected")
	}
	return c
}

// run proposes until the specified number of additional entries is committed.
func (c *cluster) run(entries uint64) {
	for goal := c.committed + entries; c.committed < goal; {
		c.propose()
		c.round()
	}
}

func (c *cluster) propose() {
	leader := c.members[0].raw
	var entries []*pb.Entry
	for ; c.proposed-c.committed < c.load.inFlight; c.proposed++ {
		data := newPayload(c.load.payloadBytes, c.proposed)
		if c.load.batched {
			entries = append(entries, &pb.Entry{Data: data})
		} else {
			must(leader.Propose(data))
		}
	}
	if len(entries) > 0 {
		must(leader.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: new(uint64(1)), Entries: entries}))
	}
}

// drain runs until no node has a pending Ready.
func (c *cluster) drain() {
	for c.busy() {
		c.round()
	}
}

func (c *cluster) busy() bool {
	for _, m := range c.members {
		if m.raw.HasReady() {
			return true
		}
	}
	return false
}

// round handles one Ready per node, then delivers the messages.
func (c *cluster) round() {
	for _, m := range c.members {
		if m.raw.HasReady() {
			c.handle(m, m.raw.Ready())
		}
	}
	for _, m := range c.members {
		inbox := m.inbox
		for i, message := range inbox {
			must(m.raw.Step(message))
			inbox[i] = nil
		}
		m.inbox = inbox[:0]
	}
}

func (c *cluster) handle(m *member, ready raft.Ready) {
	if !raft.IsEmptyHardState(ready.HardState) {
		must(m.storage.SetHardState(ready.HardState))
	}
	must(m.storage.Append(ready.Entries))
	for _, message := range ready.Messages {
		to := c.members[message.GetTo()-1]
		to.inbox = append(to.inbox, message)
	}
	for _, entry := range ready.CommittedEntries {
		m.apply(entry)
	}
	c.committed = c.members[0].commands
	m.raw.Advance(ready)
	c.compact(m)
}

func (m *member) apply(entry *pb.Entry) {
	m.index = entry.GetIndex()
	data := entry.GetData()
	// Skip the leader's no-op entry.
	if len(data) == 0 {
		return
	}
	if sequence := binary.LittleEndian.Uint32(data); sequence != uint32(m.commands) {
		panic(fmt.Sprintf("expected command %d, got %d", m.commands, sequence))
	}
	m.commands++
	m.bytes += uint64(len(data))
}

func (c *cluster) compact(m *member) {
	first, err := m.storage.FirstIndex()
	must(err)
	if m.index < first+c.load.compactEvery {
		return
	}
	_, err = m.storage.CreateSnapshot(m.index, m.confState, nil)
	must(err)
	must(m.storage.Compact(m.index))
}

func (c *cluster) state() state {
	var s state
	for _, m := range c.members {
		s.Applied = append(s.Applied, m.commands)
		s.PayloadBytes = append(s.PayloadBytes, m.bytes)
	}
	return s
}

// newPayload allocates a command that starts with its sequence number.
func newPayload(size int, sequence uint64) []byte {
	data := make([]byte, size)
	binary.LittleEndian.PutUint32(data, uint32(sequence))
	return data
}
