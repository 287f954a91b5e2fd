package main

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/lni/dragonboat/v3"
	"github.com/lni/dragonboat/v3/client"
	"github.com/lni/dragonboat/v3/config"
	"github.com/lni/dragonboat/v3/logger"
	"github.com/lni/dragonboat/v3/statemachine"
)

const clusterID = 1

type dragonboatNode struct {
	host    *dragonboat.NodeHost
	id      uint64
	session *client.Session
}

func startDragonboat(o options, machine *stateMachine) node {
	// dragonboat logs every vote as a warning. By default, quorate does not log elections.
	for _, name := range []string{"dragonboat", "raft", "rsm", "logdb", "transport", "config"} {
		logger.GetLogger(name).SetLevel(logger.ERROR)
	}
	names := slices.Sorted(maps.Keys(o.Members))
	members := map[uint64]string{}
	for i, name := range names {
		members[uint64(i+1)] = o.Members[name]
	}
	id := uint64(slices.Index(names, o.Name) + 1)

	hostConfig := config.NodeHostConfig{
		NodeHostDir:    o.Directory,
		RaftAddress:    o.Members[o.Name],
		RTTMillisecond: uint64(heartbeatInterval.Milliseconds()),
	}
	host, err := dragonboat.NewNodeHost(hostConfig)
	must(err)

	create := func(_, _ uint64) statemachine.IStateMachine { return dragonboatMachine{machine} }
	must(host.StartCluster(members, false, create, config.Config{
		ClusterID:    clusterID,
		NodeID:       id,
		CheckQuorum:  true,
		HeartbeatRTT: 1,
		ElectionRTT:  uint64(electionTimeout / heartbeatInterval),
	}))
	// Like the other libraries, a no-op session does not deduplicate proposals.
	return dragonboatNode{host: host, id: id, session: host.GetNoOPSession(clusterID)}
}

func (n dragonboatNode) isLeader() bool {
	leader, known, err := n.host.GetLeaderID(clusterID)
	return err == nil && known && leader == n.id
}

// propose and read use the asynchronous API, which needs no context or timer per request.
func (n dragonboatNode) propose(command []byte) error {
	request, err := n.host.Propose(n.session, command, requestTimeout)
	if err != nil {
		return err
	}
	defer request.Release()
	return wait(request)
}

func (n dragonboatNode) read() error {
	request, err := n.host.ReadIndex(clusterID, requestTimeout)
	if err != nil {
		return err
	}
	defer request.Release()
	if err := wait(request); err != nil {
		return err
	}
	_, err = n.host.ReadLocalNode(request, nil)
	return err
}

func wait(request *dragonboat.RequestState) error {
	if result := <-request.AppliedC(); !result.Completed() {
		return fmt.Errorf("request failed: %+v", result)
	}
	return nil
}

type dragonboatMachine struct{ *stateMachine }

func (m dragonboatMachine) Update(command []byte) (statemachine.Result, error) {
	m.apply(command)
	return statemachine.Result{}, nil
}

func (m dragonboatMachine) Lookup(any) (any, error) {
	return m.state().Commands, nil
}

func (m dragonboatMachine) SaveSnapshot(w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	return m.state().save(w)
}

func (m dragonboatMachine) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	return m.restore(r)
}

func (dragonboatMachine) Close() error {
	return nil
}
