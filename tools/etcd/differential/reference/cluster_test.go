package reference

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unsafe"

	"github.com/cockroachdb/datadriven"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/rafttest"
)

// coverage records the states that a cluster reached during a script.
type coverage struct {
	// Leaders is how many elections were won.
	Leaders int `json:"leaders"`
	// Committed is the highest number of entries committed on any node.
	Committed uint64 `json:"committed"`
	// ConfChanges is the highest number of configuration changes applied on any node.
	ConfChanges int  `json:"confChanges"`
	Joint       bool `json:"joint"`
	Learners    bool `json:"learners"`
	// Snapshots is how many snapshots were installed.
	Snapshots int `json:"snapshots"`
	// SecondLeaderAt is the index of the first executed command after which two nodes had led the same term, or
	// -1.
	SecondLeaderAt int `json:"secondLeaderAt"`
}

// cluster wraps rafttest.InteractionEnv with instrumentation and additional commands.
type cluster struct {
	env     *rafttest.InteractionEnv
	meter   *meter
	reached coverage
	// leaders holds the set of leaders of each term.
	leaders map[uint64]map[uint64]bool
	// Per node: the number of configuration changes, and the number of History elements already inspected.
	changes, seen []int
	commands      int
	// configure applies the options of the current add-nodes command that rafttest does not support.
	configure []func(*raft.Config)
}

func newCluster() *cluster {
	c := &cluster{meter: &meter{}, reached: coverage{SecondLeaderAt: -1}, leaders: map[uint64]map[uint64]bool{}}
	c.env = rafttest.NewInteractionEnv(&rafttest.InteractionOpts{
		OnConfig: func(config *raft.Config) {
			config.Storage = meteredStorage{config.Storage, c.meter}
			if config.MaxCommittedSizePerReady == 0 {
				// The default is MaxSizePerMsg, whereas quorate's two limits are independent.
				config.MaxCommittedSizePerReady = math.MaxUint64
			}
			for _, set := range c.configure {
				set(config)
			}
		},
		SetRandomizedElectionTimeout: setRandomizedElectionTimeout,
	})
	return c
}

func (c *cluster) handle(t *testing.T, d *datadriven.TestData) string {
	c.meter.reset()
	c.requireKnownNode(d)
	if c.isInvalid(d) {
		return skipped
	}
	content := takeContent(d)
	c.configure = takeOptions(d)
	output := c.runCommand(t, d)
	c.watchNewNodes(content)
	for i := range c.env.Nodes {
		c.observeNode(i)
	}
	c.commands++
	return output
}

func (c *cluster) runCommand(t *testing.T, d *datadriven.TestData) string {
	if d.Cmd != "report-snapshot" {
		return c.env.Handle(t, *d)
	}
	var from, to int
	var status string
	d.ScanArgs(t, "from", &from)
	d.ScanArgs(t, "to", &to)
	d.ScanArgs(t, "status", &status)
	outcome := raft.SnapshotFinish
	if status == "failure" {
		outcome = raft.SnapshotFailure
	}
	c.env.Nodes[from-1].ReportSnapshot(uint64(to), outcome)
	return "ok"
}

func (c *cluster) coverage() *coverage {
	for _, leaders := range c.leaders {
		c.reached.Leaders += len(leaders)
	}
	for _, count := range c.changes {
		c.reached.ConfChanges = max(c.reached.ConfChanges, count)
	}
	return &c.reached
}

// isInvalid reports whether a command would create input that quorate rejects and etcd/raft does not check.
// That depends on the state of the cluster, which the generator can only estimate.
func (c *cluster) isInvalid(d *datadriven.TestData) bool {
	if (d.Cmd != "compact" && d.Cmd != "send-snapshot") || len(d.CmdArgs) != 2 {
		return false
	}
	id, err := strconv.Atoi(d.CmdArgs[0].Key)
	if err != nil || id < 1 || id > len(c.env.Nodes) {
		return false
	}
	node := &c.env.Nodes[id-1]
	snapshot := node.History[len(node.History)-1].GetMetadata()
	if d.Cmd == "compact" {
		// Compacting beyond the snapshot loses entries.
		index, _ := strconv.ParseUint(d.CmdArgs[1].Key, 10, 64)
		return index > snapshot.GetIndex()
	}
	// etcd/raft treats the sender of a snapshot as the leader, so any other sender appears as a second leader.
	return node.BasicStatus().RaftState != raft.StateLeader || len(snapshot.GetConfState().GetVoters()) == 0
}

// requireKnownNode stops the script at a propose-conf-change on a nonexistent node, because rafttest and the
// TypeScript runner validate that command's arguments in a different order.
func (c *cluster) requireKnownNode(d *datadriven.TestData) {
	if d.Cmd != "propose-conf-change" || len(d.CmdArgs) == 0 {
		return
	}
	if id, err := strconv.Atoi(d.CmdArgs[0].Key); err != nil || id > len(c.env.Nodes) {
		panic(stop{"invalid", "propose-conf-change on a nonexistent node"})
	}
}

// takeContent removes the `content` option from add-nodes and returns it. rafttest defines the option, but
// its version of datadriven cannot parse it. The value is the data of the bootstrap snapshot, which is never
// printed.
func takeContent(d *datadriven.TestData) []byte {
	i := slices.IndexFunc(d.CmdArgs, func(arg datadriven.CmdArg) bool { return arg.Key == "content" })
	if d.Cmd != "add-nodes" || i < 0 {
		return nil
	}
	if !d.HasArg("index") {
		panic(stop{"invalid", "add-nodes with content and no index"})
	}
	content := []byte(strings.Join(d.CmdArgs[i].Vals, ","))
	d.CmdArgs = slices.Delete(slices.Clone(d.CmdArgs), i, i+1)
	return content
}

// nodeOptions are the add-nodes options that rafttest does not support.
var nodeOptions = map[string]func(config *raft.Config, value uint64){
	"max-size-per-msg":            func(config *raft.Config, value uint64) { config.MaxSizePerMsg = value },
	"max-inflight-bytes":          func(config *raft.Config, value uint64) { config.MaxInflightBytes = value },
	"disable-proposal-forwarding": func(config *raft.Config, value uint64) { config.DisableProposalForwarding = value == 1 },
}

// takeOptions removes nodeOptions from a command and returns functions that apply them.
func takeOptions(d *datadriven.TestData) (setters []func(*raft.Config)) {
	d.CmdArgs = slices.DeleteFunc(slices.Clone(d.CmdArgs), func(arg datadriven.CmdArg) bool {
		set, ok := nodeOptions[arg.Key]
		if !ok || d.Cmd != "add-nodes" {
			return false
		}
		value, err := strconv.ParseUint(arg.Vals[0], 10, 64)
		if err != nil {
			panic(stop{"invalid", err.Error()})
		}
		setters = append(setters, func(config *raft.Config) { set(config, value) })
		return true
	})
	return setters
}

// watchNewNodes instruments the storage and logger of the nodes added since the previous call.
func (c *cluster) watchNewNodes(content []byte) {
	for i := len(c.seen); i < len(c.env.Nodes); i++ {
		node := &c.env.Nodes[i]
		node.History[0].Data = content
		node.Storage = countingStorage{node.Storage, c.meter, &c.reached.Snapshots}
		logger := raftField[raft.Logger](node.RawNode, "logger")
		*logger = &statusLogger{Logger: *logger, node: node.RawNode, onStatus: c.observeStatus}
		c.seen, c.changes = append(c.seen, 1), append(c.changes, 0)
	}
}

// observeStatus runs whenever a node logs a message, which includes every change of role or term.
func (c *cluster) observeStatus(status raft.BasicStatus, previousTerm uint64) {
	term := status.GetTerm()
	if term < previousTerm {
		// Raft forbids this, so the rest of the script is not worth comparing.
		panic(stop{"regressed", fmt.Sprintf("node %d fell back from term %d to %d", status.ID, previousTerm, term)})
	}
	if status.RaftState != raft.StateLeader {
		return
	}
	if c.leaders[term] == nil {
		c.leaders[term] = map[uint64]bool{}
	}
	c.leaders[term][status.ID] = true
	if len(c.leaders[term]) > 1 && c.reached.SecondLeaderAt < 0 {
		c.reached.SecondLeaderAt = c.commands
	}
}

// observeNode updates the coverage from the state of node i.
func (c *cluster) observeNode(i int) {
	node := &c.env.Nodes[i]
	status := node.BasicStatus()
	bootstrapIndex := node.History[0].GetMetadata().GetIndex()
	if commit := status.HardState.GetCommit(); commit > bootstrapIndex {
		c.reached.Committed = max(c.reached.Committed, commit-bootstrapIndex)
	}
	for ; c.seen[i] < len(node.History); c.seen[i]++ {
		before := node.History[c.seen[i]-1].GetMetadata().GetConfState()
		c.observeConfChange(i, before, node.History[c.seen[i]].GetMetadata().GetConfState())
	}
}

func (c *cluster) observeConfChange(i int, before, after *raftpb.ConfState) {
	if before.Equivalent(after) == nil {
		return
	}
	c.changes[i]++
	c.reached.Joint = c.reached.Joint || len(after.GetVotersOutgoing()) > 0
	c.reached.Learners = c.reached.Learners || len(after.GetLearners()) > 0
}

// raftField returns a pointer to an unexported field of the raft struct.
func raftField[T any](node *raft.RawNode, name string) *T {
	field := reflect.ValueOf(node).Elem().FieldByName("raft").Elem().FieldByName(name)
	return (*T)(unsafe.Pointer(field.UnsafeAddr()))
}

func setRandomizedElectionTimeout(node *raft.RawNode, timeout int) {
	*raftField[int](node, "randomizedElectionTimeout") = timeout
}
