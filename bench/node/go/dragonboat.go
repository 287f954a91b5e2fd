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

type dragonboatNode struct {
	host    *dragonboat.NodeHost
	id      uint64
	members int
	// sessions has one element per group.
	sessions []*client.Session
}

func startDragonboat(o options, machines []stateMachine) node {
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
		RTTMillisecond: o.HeartbeatIntervalMs,
	}
	host, err := dragonboat.NewNodeHost(hostConfig)
	must(err)

	n := dragonboatNode{host: host, id: id, members: len(members)}
	for group := range machines {
		clusterID := uint64(group + 1)
		create := func(_, _ uint64) statemachine.IStateMachine { return dragonboatMachine{&machines[group]} }
		must(host.StartCluster(members, false, create, config.Config{
			ClusterID:    clusterID,
			NodeID:       id,
			CheckQuorum:  true,
			HeartbeatRTT: 1,
			ElectionRTT:  o.ElectionTimeoutMs / o.HeartbeatIntervalMs,
			Quiesce:      o.Groups > 0,
		}))
		// Like the other libraries, a no-op session does not deduplicate proposals.
		n.sessions = append(n.sessions, host.GetNoOPSession(clusterID))
	}
	return n
}

func (n dragonboatNode) isLeader(group int) bool {
	leader, known, err := n.host.GetLeaderID(n.sessions[group].ClusterID)
	return err == nil && known && leader == n.id
}

// balance starts the transfers that assign the leaders to the members in rotation.
func (n dragonboatNode) balance() {
	for _, group := range ledGroups(n, len(n.sessions)) {
		if target := uint64(group%n.members + 1); target != n.id {
			// The request fails while an earlier one is pending. The runner repeats it until the leaders are balanced.
			_ = n.host.RequestLeaderTransfer(n.sessions[group].ClusterID, target)
		}
	}
}

// propose and read use the asynchronous API, which needs no context or timer per request.
func (n dragonboatNode) propose(group int, command []byte) error {
	request, err := n.host.Propose(n.sessions[group], command, requestTimeout)
	if err != nil {
		return err
	}
	defer request.Release()
	return wait(request)
}

func (n dragonboatNode) read() error {
	request, err := n.host.ReadIndex(n.sessions[0].ClusterID, requestTimeout)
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
