package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// unconfirmed is the index of a read that the leader has not confirmed yet.
const unconfirmed = uint64(math.MaxUint64)

const requestTimeout = 2 * time.Second

// requests tracks pending proposals and reads.
type requests struct {
	proposals map[string]*proposal
	reads     map[string]*read
	// nonce keeps read contexts unique across restarts.
	nonce uint64
	count uint64
}

type proposal struct {
	deadline time.Time
	done     func(entry *pb.Entry, count uint64)
	fail     func(message string)
}

type read struct {
	deadline time.Time
	// index must be applied before the read is served.
	index uint64
	done  func()
	fail  func(message string)
}

func newRequests() *requests {
	return &requests{proposals: map[string]*proposal{}, reads: map[string]*read{}, nonce: rand.Uint64()}
}

// propose submits an encoded command. On a follower, raft forwards it to the leader.
func (r *requests) propose(data []byte, n *node, done func(*pb.Entry, uint64), fail func(string)) error {
	payload, err := decodeCommand(data)
	if err != nil {
		return err
	}
	var cmd command
	if err := json.Unmarshal(payload, &cmd); err != nil {
		return err
	}
	if err := n.raw.Propose(data); err != nil {
		return err
	}
	r.proposals[cmd.ID] = &proposal{time.Now().Add(requestTimeout), done, fail}
	return nil
}

func (r *requests) resolve(id string, entry *pb.Entry, count uint64) {
	if pending := r.proposals[id]; pending != nil {
		delete(r.proposals, id)
		pending.done(entry, count)
	}
}

// read starts a linearizable read using ReadIndex.
func (r *requests) read(n *node, done func(), fail func(string)) {
	r.count++
	context := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, r.nonce), r.count)
	r.reads[string(context)] = &read{time.Now().Add(requestTimeout), unconfirmed, done, fail}
	n.raw.ReadIndex(context)
}

func (r *requests) confirmReads(states []raft.ReadState, n *node) {
	for _, state := range states {
		if pending := r.reads[string(state.RequestCtx)]; pending != nil {
			pending.index = state.Index
		}
	}
	r.serveReads(n)
}

// serveReads completes the reads whose index has been applied.
func (r *requests) serveReads(n *node) {
	for context, pending := range r.reads {
		if pending.index <= n.applied {
			delete(r.reads, context)
			pending.done()
		}
	}
}

func (r *requests) expire(now time.Time) {
	for id, pending := range r.proposals {
		if now.After(pending.deadline) {
			delete(r.proposals, id)
			pending.fail("proposal timed out")
		}
	}
	for context, pending := range r.reads {
		if now.After(pending.deadline) {
			delete(r.reads, context)
			pending.fail("read timed out")
		}
	}
}

// handleForwarded proposes the entries that a quorate follower forwarded and responds when each has an outcome.
func (r *requests) handleForwarded(request []byte, respond func([]byte), n *node) {
	entries, err := decodeProposals(request)
	if err != nil {
		respond(encodeRejected("invalid-conf-change", err.Error(), raft.None))
		return
	}
	outcomes, remaining := make([][]byte, len(entries)), len(entries)
	for i, data := range entries {
		r.proposeForwarded(data, n, func(outcome []byte) {
			outcomes[i] = outcome
			if remaining--; remaining == 0 {
				respond(bytes.Join(outcomes, nil))
			}
		})
	}
}

func (r *requests) proposeForwarded(data []byte, n *node, complete func([]byte)) {
	leader, isSelf := n.leader()
	if !isSelf {
		complete(encodeRejected("not-leader", fmt.Sprintf("node %d is not the leader", n.options.id), leader))
		return
	}
	done := func(entry *pb.Entry, count uint64) {
		complete(encodeApplied(entry.GetIndex(), entry.GetTerm(), fmt.Append(nil, count)))
	}
	if err := r.propose(data, n, done, func(message string) { complete(encodeUnknown(message)) }); err != nil {
		complete(encodeRejected("no-leader", err.Error(), leader))
	}
}
