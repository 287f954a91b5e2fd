package reference

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/rafttest"
)

// A command that exceeds these numbers of storage calls, summed over all nodes, is considered livelocked.
// With synchronous writes, every Ready counts as a write.
const (
	maxReads  = 300_000
	maxWrites = 20_000
)

// meter counts the storage calls of one command. Unlike a timeout, the count is deterministic.
type meter struct{ reads, writes int }

func (m *meter) reset() { *m = meter{} }

func (m *meter) read() {
	if m.reads++; m.reads > maxReads {
		panic(stop{"livelock", fmt.Sprintf("more than %d reads of the logs in one command", maxReads)})
	}
}

func (m *meter) write() {
	if m.writes++; m.writes > maxWrites {
		panic(stop{"livelock", fmt.Sprintf("more than %d writes to the logs in one command", maxWrites)})
	}
}

// meteredStorage counts reads and validates snapshots.
type meteredStorage struct {
	raft.Storage
	meter *meter
}

func (s meteredStorage) FirstIndex() (uint64, error) {
	s.meter.read()
	return s.Storage.FirstIndex()
}

func (s meteredStorage) LastIndex() (uint64, error) {
	s.meter.read()
	return s.Storage.LastIndex()
}

func (s meteredStorage) Term(index uint64) (uint64, error) {
	s.meter.read()
	return s.Storage.Term(index)
}

// Snapshot stops the script where quorate would report a storage error. rafttest does not add an installed
// snapshot to a node's History, so the snapshots that such a node creates can be outdated or lack a
// configuration.
func (s meteredStorage) Snapshot() (*raftpb.Snapshot, error) {
	snapshot, err := s.Storage.Snapshot()
	first, _ := s.Storage.FirstIndex()
	if meta := snapshot.GetMetadata(); meta.GetIndex()+1 < first || len(meta.GetConfState().GetVoters()) == 0 {
		panic(stop{"invalid", "rafttest returned a snapshot that is outdated or has no voters"})
	}
	return snapshot, err
}

// countingStorage counts writes and installed snapshots.
type countingStorage struct {
	rafttest.Storage
	meter     *meter
	snapshots *int
}

func (s countingStorage) Append(entries []*raftpb.Entry) error {
	s.meter.write()
	return s.Storage.Append(entries)
}

func (s countingStorage) ApplySnapshot(snapshot *raftpb.Snapshot) error {
	*s.snapshots++
	return s.Storage.ApplySnapshot(snapshot)
}

// statusLogger reports a node's status and previous term whenever the node logs a message.
type statusLogger struct {
	raft.Logger
	node     *raft.RawNode
	onStatus func(status raft.BasicStatus, previousTerm uint64)
	term     uint64
}

func (l *statusLogger) Infof(format string, args ...any) {
	status := l.node.BasicStatus()
	previousTerm := l.term
	l.term = status.GetTerm()
	l.onStatus(status, previousTerm)
	l.Logger.Infof(format, args...)
}
