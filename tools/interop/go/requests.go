package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// patience is how long a request waits here. Whoever asked asks again.
const patience = 2 * time.Second

// requests are what somebody waits for: commands until they are applied, reads until they may be answered.
type requests struct {
	proposals map[string]*proposal
	reads     map[string]*read
	// nonce tells the reads of this life from those of an earlier one.
	nonce uint64
	count uint64
}

type proposal struct {
	deadline time.Time
	done     func(entry *pb.Entry, count uint64)
	failed   func(why string)
}

type read struct {
	deadline time.Time
	// index is what has to be applied first, as soon as the leader has said so.
	index  uint64
	done   func()
	failed func(why string)
}

func newRequests() *requests {
	return &requests{proposals: map[string]*proposal{}, reads: map[string]*read{}, nonce: rand.Uint64()}
}

// propose hands a sealed command to raft, which passes it on if another node leads.
func (r *requests) propose(sealed []byte, n *node, done func(*pb.Entry, uint64), failed func(string)) error {
	plain, err := openCommand(sealed)
	if err != nil {
		return err
	}
	var one command
	if err := json.Unmarshal(plain, &one); err != nil {
		return err
	}
	if err := n.raw.Propose(sealed); err != nil {
		return err
	}
	r.proposals[one.ID] = &proposal{time.Now().Add(patience), done, failed}
	return nil
}

func (r *requests) applied(id string, entry *pb.Entry, count uint64) {
	if one := r.proposals[id]; one != nil {
		delete(r.proposals, id)
		one.done(entry, count)
	}
}

// read asks the leader, by whichever way raft takes, up to where a read has to see.
func (r *requests) read(n *node, done func(), failed func(string)) {
	r.count++
	context := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, r.nonce), r.count)
	r.reads[string(context)] = &read{time.Now().Add(patience), never, done, failed}
	n.raw.ReadIndex(context)
}

func (r *requests) confirmed(states []raft.ReadState, n *node) {
	for _, state := range states {
		if one := r.reads[string(state.RequestCtx)]; one != nil {
			one.index = state.Index
		}
	}
	r.reached(n)
}

// reached answers the reads that what is applied is enough for.
func (r *requests) reached(n *node) {
	for context, one := range r.reads {
		if one.index <= n.applied {
			delete(r.reads, context)
			one.done()
		}
	}
}

func (r *requests) expire(now time.Time) {
	for id, one := range r.proposals {
		if now.After(one.deadline) {
			delete(r.proposals, id)
			one.failed("it was not applied in time")
		}
	}
	for context, one := range r.reads {
		if now.After(one.deadline) {
			delete(r.reads, context)
			one.failed("no leader has confirmed the read in time")
		}
	}
}

// question answers a quorate node that wants this one, as the leader, to propose something: when it is known what came of all
// of it.
func (r *requests) question(question []byte, answer func([]byte), n *node) {
	entries, err := openQuestion(question)
	if err != nil {
		answer(refusedQuestion("invalid-conf-change", err.Error()))
		return
	}
	parts, left := make([][]byte, len(entries)), len(entries)
	for at, sealed := range entries {
		r.proposeFor(sealed, n, func(part []byte) {
			parts[at] = part
			if left--; left == 0 {
				answer(bytes.Join(parts, nil))
			}
		})
	}
}

func (r *requests) proposeFor(sealed []byte, n *node, end func([]byte)) {
	leader, isSelf := n.lead()
	if !isSelf {
		end(refused("not-leader", fmt.Sprintf("node %d does not lead", n.options.id), leader))
		return
	}
	done := func(entry *pb.Entry, count uint64) {
		end(answered(entry.GetIndex(), entry.GetTerm(), fmt.Append(nil, count)))
	}
	if err := r.propose(sealed, n, done, func(why string) { end(unknown(why)) }); err != nil {
		end(refused("no-leader", err.Error(), leader))
	}
}
