package main

import (
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

type hashicorpNode struct {
	raft    *raft.Raft
	machine *stateMachine
}

func startHashicorp(o options, machine *stateMachine) node {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(o.Name)
	config.LogLevel = "WARN"
	// The leader sends ten heartbeats per HeartbeatTimeout.
	config.HeartbeatTimeout = electionTimeout
	config.ElectionTimeout = electionTimeout
	config.LeaderLeaseTimeout = electionTimeout
	// The defaults limit a group commit to 64 entries. 1024 is the largest value that the library accepts.
	config.BatchApplyCh = true
	config.MaxAppendEntries = 1024

	must(os.MkdirAll(o.Directory, 0o700))
	// bbolt rebuilds the free list when it opens the file, so NoFreelistSync does not affect durability.
	store, err := raftboltdb.New(raftboltdb.Options{
		Path:        filepath.Join(o.Directory, "raft.db"),
		BoltOptions: &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType},
	})
	must(err)
	// Without the cache, replication reads every entry back from bbolt.
	logs, err := raft.NewLogCache(4*config.MaxAppendEntries, store)
	must(err)
	snapshots, err := raft.NewFileSnapshotStore(o.Directory, 1, os.Stderr)
	must(err)
	transport, err := raft.NewTCPTransport(o.Members[o.Name], nil, 3, requestTimeout, os.Stderr)
	must(err)

	var members raft.Configuration
	for _, name := range slices.Sorted(maps.Keys(o.Members)) {
		server := raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(o.Members[name])}
		members.Servers = append(members.Servers, server)
	}
	must(raft.BootstrapCluster(config, logs, store, snapshots, transport, members))
	r, err := raft.NewRaft(config, hashicorpMachine{machine}, logs, store, snapshots, transport)
	must(err)
	return hashicorpNode{r, machine}
}

func (n hashicorpNode) isLeader() bool {
	return n.raft.State() == raft.Leader
}

func (n hashicorpNode) propose(command []byte) error {
	return n.raft.Apply(command, requestTimeout).Error()
}

// read is not measured. VerifyLeader counts responses to earlier heartbeats, so it is not comparable with
// ReadIndex.
func (hashicorpNode) read() error {
	return errors.ErrUnsupported
}

type hashicorpMachine struct{ *stateMachine }

func (m hashicorpMachine) Apply(entry *raft.Log) any {
	m.apply(entry.Data)
	return nil
}

func (m hashicorpMachine) Snapshot() (raft.FSMSnapshot, error) {
	return hashicorpSnapshot{m.state()}, nil
}

func (m hashicorpMachine) Restore(snapshot io.ReadCloser) error {
	return m.restore(snapshot)
}

type hashicorpSnapshot struct{ state }

func (s hashicorpSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.save(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (hashicorpSnapshot) Release() {}
