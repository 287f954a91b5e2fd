package main

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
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
	done     func(count uint64)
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

// propose submits a command. On a follower, raft forwards it to the leader.
func (r *requests) propose(payload []byte, n *node, done func(uint64), fail func(string)) error {
	var cmd command
	if err := json.Unmarshal(payload, &cmd); err != nil {
		return err
	}
	if err := n.raw.Propose(encodeCommand(payload)); err != nil {
		return err
	}
	r.proposals[cmd.ID] = &proposal{time.Now().Add(requestTimeout), done, fail}
	return nil
}

func (r *requests) resolve(id string, count uint64) {
	if pending := r.proposals[id]; pending != nil {
		delete(r.proposals, id)
		pending.done(count)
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
