package main

import (
	"math"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

type goldenCase struct {
	name    string
	message proto.Message
}

const maxSafe = 1<<53 - 1

// message sets the type, sender 1, recipient 2 and, for types that have a term, a default term of 5.
func message(t pb.MessageType, m *pb.Message) *pb.Message {
	m.Type, m.From, m.To = t.Enum(), new(uint64(1)), new(uint64(2))
	if t != pb.MsgProp && t != pb.MsgReadIndex && m.Term == nil {
		m.Term = new(uint64(5))
	}
	return m
}

func u(v uint64) *uint64 { return new(v) }

func normal(term, index uint64, data []byte) *pb.Entry {
	return &pb.Entry{Term: u(term), Index: u(index), Data: data}
}

func change(term, index uint64, cc pb.ConfChangeI) *pb.Entry {
	t, data, err := pb.MarshalConfChange(cc)
	must(err)
	return &pb.Entry{Term: u(term), Index: u(index), Type: t.Enum(), Data: data}
}

func proposed(cc pb.ConfChangeI) *pb.Entry {
	t, data, err := pb.MarshalConfChange(cc)
	must(err)
	return &pb.Entry{Type: t.Enum(), Data: data}
}

func v1(t pb.ConfChangeType, node uint64, context []byte) *pb.ConfChange {
	return &pb.ConfChange{Type: t.Enum(), NodeId: u(node), Context: context}
}

func v2(t pb.ConfChangeTransition, context []byte, changes ...*pb.ConfChangeSingle) *pb.ConfChangeV2 {
	return &pb.ConfChangeV2{Transition: t.Enum(), Changes: changes, Context: context}
}

func single(t pb.ConfChangeType, node uint64) *pb.ConfChangeSingle {
	return &pb.ConfChangeSingle{Type: t.Enum(), NodeId: u(node)}
}

func jointConfState() *pb.ConfState {
	return &pb.ConfState{
		Voters:         []uint64{1, 2, 300},
		VotersOutgoing: []uint64{1, 2, 3},
		Learners:       []uint64{7},
		LearnersNext:   []uint64{3},
		AutoLeave:      new(true),
	}
}

func snapshot(data []byte) *pb.Snapshot {
	return &pb.Snapshot{Data: data, Metadata: &pb.SnapshotMetadata{ConfState: jointConfState(), Index: u(1000), Term: u(4)}}
}

func jointChange() *pb.ConfChangeV2 {
	return v2(pb.ConfChangeTransitionJointExplicit, []byte("why"),
		single(pb.ConfChangeAddNode, 4), single(pb.ConfChangeRemoveNode, 1),
		single(pb.ConfChangeUpdateNode, 2), single(pb.ConfChangeAddLearnerNode, 300))
}

func cases() []goldenCase {
	data := []byte("x=1")
	all := []goldenCase{
		{"MsgProp", message(pb.MsgProp, &pb.Message{Entries: []*pb.Entry{{Data: data}}})},
		{"MsgProp without and with empty data", message(pb.MsgProp, &pb.Message{Entries: []*pb.Entry{{}, {Data: []byte{}}}})},
		{"MsgProp with a conf change", message(pb.MsgProp, &pb.Message{Entries: []*pb.Entry{proposed(v1(pb.ConfChangeAddLearnerNode, 4, data))}})},
		{"MsgProp that leaves a joint configuration", message(pb.MsgProp, &pb.Message{Entries: []*pb.Entry{proposed(nil)}})},
		{"MsgApp without entries", message(pb.MsgApp, &pb.Message{Index: u(0), LogTerm: u(0), Commit: u(0)})},
		{"MsgApp", message(pb.MsgApp, &pb.Message{Index: u(300), LogTerm: u(4), Commit: u(299), Entries: []*pb.Entry{
			normal(4, 301, nil), normal(4, 302, []byte{}), normal(5, 303, data),
			change(5, 304, v1(pb.ConfChangeAddNode, 4, nil)), change(5, 305, v1(pb.ConfChangeRemoveNode, 4, []byte{})),
			change(5, 306, v1(pb.ConfChangeUpdateNode, 0, data)), change(5, 307, jointChange()),
			change(5, 308, v2(pb.ConfChangeTransitionJointImplicit, nil, single(pb.ConfChangeAddNode, 5))),
			change(5, 309, v2(pb.ConfChangeTransitionAuto, nil)), change(5, 310, nil),
		}})},
		{"MsgApp with the largest safe integers", message(pb.MsgApp, &pb.Message{Term: u(maxSafe), Index: u(maxSafe - 2), LogTerm: u(maxSafe), Commit: u(maxSafe - 2),
			Entries: []*pb.Entry{normal(maxSafe, maxSafe-1, data)}})},
		{"MsgAppResp", message(pb.MsgAppResp, &pb.Message{Index: u(303)})},
		{"MsgAppResp that rejects", message(pb.MsgAppResp, &pb.Message{Index: u(303), Reject: new(true), RejectHint: u(200), LogTerm: u(3)})},
		{"MsgVote", message(pb.MsgVote, &pb.Message{Index: u(303), LogTerm: u(4)})},
		{"MsgVote for a transfer", message(pb.MsgVote, &pb.Message{Index: u(303), LogTerm: u(4), Context: []byte("CampaignTransfer")})},
		{"MsgVote with another context", message(pb.MsgVote, &pb.Message{Index: u(303), LogTerm: u(4), Context: []byte("CampaignElection")})},
		{"MsgVoteResp", message(pb.MsgVoteResp, &pb.Message{})},
		{"MsgVoteResp that rejects", message(pb.MsgVoteResp, &pb.Message{Reject: new(true)})},
		{"MsgPreVote", message(pb.MsgPreVote, &pb.Message{Index: u(303), LogTerm: u(4)})},
		{"MsgPreVoteResp", message(pb.MsgPreVoteResp, &pb.Message{})},
		{"MsgPreVoteResp that rejects", message(pb.MsgPreVoteResp, &pb.Message{Reject: new(true)})},
		{"MsgSnap", message(pb.MsgSnap, &pb.Message{Snapshot: snapshot(data)})},
		{"MsgSnap without data", message(pb.MsgSnap, &pb.Message{Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{
			ConfState: &pb.ConfState{Voters: []uint64{1}, AutoLeave: new(false)}, Index: u(1), Term: u(1)}}})},
		{"MsgHeartbeat", message(pb.MsgHeartbeat, &pb.Message{Commit: u(299)})},
		{"MsgHeartbeat with a numeric context", message(pb.MsgHeartbeat, &pb.Message{Commit: u(299), Context: []byte{0, 0, 0, 0, 0, 0, 1, 2}})},
		{"MsgHeartbeat with a context of 2^53", message(pb.MsgHeartbeat, &pb.Message{Commit: u(299), Context: []byte{0, 0x20, 0, 0, 0, 0, 0, 0}})},
		{"MsgHeartbeatResp", message(pb.MsgHeartbeatResp, &pb.Message{})},
		{"MsgHeartbeatResp with a context", message(pb.MsgHeartbeatResp, &pb.Message{Context: []byte("ctx")})},
		{"MsgTransferLeader", message(pb.MsgTransferLeader, &pb.Message{})},
		{"MsgTimeoutNow", message(pb.MsgTimeoutNow, &pb.Message{})},
		{"MsgReadIndex", message(pb.MsgReadIndex, &pb.Message{Entries: []*pb.Entry{{Data: []byte("read")}}})},
		{"MsgReadIndexResp", message(pb.MsgReadIndexResp, &pb.Message{Index: u(300), Entries: []*pb.Entry{{Data: []byte("read")}}})},
	}
	return append(append(all, edgeCases()...), stateCases()...)
}

// edgeCases returns non-canonical messages, and invalid ones that quorate must reject.
func edgeCases() []goldenCase {
	zero := &pb.Message{Index: u(303), LogTerm: u(0), Commit: u(0), Vote: u(0), Reject: new(false), RejectHint: u(0),
		Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{ConfState: &pb.ConfState{AutoLeave: new(false)}, Index: u(0), Term: u(0)}}}
	all := []goldenCase{
		{"MsgAppResp with every field, as written before 3.7", message(pb.MsgAppResp, zero)},
		{"MsgAppResp without an index", message(pb.MsgAppResp, &pb.Message{})},
		{"MsgHeartbeat with responses and a vote", message(pb.MsgHeartbeat, &pb.Message{Commit: u(299), Vote: u(9), Responses: []*pb.Message{{Type: pb.MsgHup.Enum()}}})},
		{"MsgSnap without a snapshot", message(pb.MsgSnap, &pb.Message{})},
		{"rejects MsgReadIndex without a context", message(pb.MsgReadIndex, &pb.Message{})},
		{"rejects MsgReadIndexResp with two contexts", message(pb.MsgReadIndexResp, &pb.Message{Entries: []*pb.Entry{{}, {}}})},
		{"rejects a term of 2^53", message(pb.MsgApp, &pb.Message{Term: u(maxSafe + 1)})},
		{"rejects a term of 2^64 - 1", message(pb.MsgApp, &pb.Message{Term: u(math.MaxUint64)})},
		{"rejects an index of 2^53", message(pb.MsgApp, &pb.Message{Entries: []*pb.Entry{normal(1, maxSafe+1, nil)}})},
		{"rejects an unknown type", message(pb.MessageType(24), &pb.Message{})},
		{"rejects an unknown entry type", message(pb.MsgProp, &pb.Message{Entries: []*pb.Entry{{Type: pb.EntryType(3).Enum()}}})},
		{"rejects an unknown change type", message(pb.MsgProp, &pb.Message{Entries: []*pb.Entry{proposed(v1(4, 1, nil))}})},
		{"rejects an unknown transition", message(pb.MsgProp, &pb.Message{Entries: []*pb.Entry{proposed(v2(3, nil))}})},
	}
	for _, t := range []pb.MessageType{pb.MsgHup, pb.MsgBeat, pb.MsgUnreachable, pb.MsgSnapStatus, pb.MsgCheckQuorum, pb.MsgStorageAppend,
		pb.MsgStorageAppendResp, pb.MsgStorageApply, pb.MsgStorageApplyResp, pb.MsgForgetLeader} {
		all = append(all, goldenCase{"rejects " + t.String(), message(t, &pb.Message{})})
	}
	return all
}

// stateCases returns the raftpb types other than Message.
func stateCases() []goldenCase {
	return []goldenCase{
		{"an entry", normal(5, 303, []byte("x=1"))},
		{"an entry without data", normal(5, 303, nil)},
		{"an entry with a membership change", change(5, 304, jointChange())},
		{"a hard state", &pb.HardState{Term: u(5), Vote: u(2), Commit: u(300)}},
		{"a hard state without a vote", &pb.HardState{Term: u(5), Vote: u(0), Commit: u(0)}},
		{"a joint configuration", jointConfState()},
		{"an empty configuration", &pb.ConfState{AutoLeave: new(false)}},
		{"a snapshot", snapshot([]byte("x=1"))},
		{"a change", v1(pb.ConfChangeUpdateNode, 300, []byte("why"))},
		{"a change with an id", &pb.ConfChange{Id: u(77), Type: pb.ConfChangeRemoveNode.Enum(), NodeId: u(3)}},
		{"several changes", jointChange()},
	}
}
