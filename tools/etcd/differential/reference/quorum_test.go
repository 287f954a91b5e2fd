package reference

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/cockroachdb/datadriven"
	"go.etcd.io/raft/v3/quorum"
)

// quorumHandler handles quorum scripts. It is stateless, because every command lists its voters.
type quorumHandler struct{}

func (quorumHandler) coverage() *coverage { return nil }

func (quorumHandler) handle(t *testing.T, d *datadriven.TestData) string {
	incoming, order := parseVoters(t, d, "cfg", nil)
	outgoing, order := parseVoters(t, d, "cfgj", order)
	joint := quorum.JointConfig{incoming, outgoing}
	if len(argValues(d, "idx"))+len(argValues(d, "votes")) != len(order) {
		panic(stop{"invalid", "expected one index or vote per voter"})
	}
	switch d.Cmd {
	case "committed":
		acked := ackedIndexes{}
		for i, text := range argValues(d, "idx") {
			if text != "_" {
				acked[order[i]] = quorum.Index(parseUint(t, text))
			}
		}
		if d.HasArg("cfgj") {
			return fmt.Sprintf("%s%s\n", joint.Describe(acked), joint.CommittedIndex(acked))
		}
		return fmt.Sprintf("%s%s\n", incoming.Describe(acked), incoming.CommittedIndex(acked))
	case "vote":
		votes := map[uint64]bool{}
		for i, text := range argValues(d, "votes") {
			if text != "_" {
				votes[order[i]] = text == "y"
			}
		}
		if d.HasArg("cfgj") {
			return joint.VoteResult(votes).String()
		}
		return incoming.VoteResult(votes).String()
	}
	return "unknown command"
}

// ackedIndexes maps each voter to its match index.
type ackedIndexes map[uint64]quorum.Index

func (a ackedIndexes) AckedIndex(id uint64) (quorum.Index, bool) {
	index, ok := a[id]
	return index, ok
}

// parseVoters parses one voter set and appends the ids not seen before to order.
func parseVoters(t *testing.T, d *datadriven.TestData, key string, order []uint64) (quorum.MajorityConfig, []uint64) {
	voters := quorum.MajorityConfig{}
	known := quorum.MajorityConfig{}
	for _, id := range order {
		known[id] = struct{}{}
	}
	for _, text := range argValues(d, key) {
		if text == "zero" {
			continue
		}
		id := parseUint(t, text)
		voters[id] = struct{}{}
		if _, ok := known[id]; !ok {
			known[id] = struct{}{}
			order = append(order, id)
		}
	}
	return voters, order
}

func argValues(d *datadriven.TestData, key string) []string {
	for _, arg := range d.CmdArgs {
		if arg.Key == key {
			return arg.Vals
		}
	}
	return nil
}

func parseUint(t *testing.T, text string) uint64 {
	value, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return value
}
