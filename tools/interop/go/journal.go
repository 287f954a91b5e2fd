package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"sync"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// What a record of the journal holds. A record is its kind, the length of what follows in four bytes, and a protobuf.
const (
	recordHardState byte = iota + 1
	recordEntry
	// recordInstalled is a snapshot that takes the place of the log.
	recordInstalled
	// recordMade is a snapshot of this node's own: the log begins behind it.
	recordMade
)

// journal is the log on disk: everything that was ever written, in order. Read again, it gives the storage in memory.
type journal struct {
	// lock is for the asynchronous mode, which writes from two goroutines.
	lock    sync.Mutex
	file    *os.File
	pending []byte
}

func openJournal(path string) (*journal, *raft.MemoryStorage, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, nil, err
	}
	storage := raft.NewMemoryStorage()
	end, err := replay(file, storage)
	if err != nil {
		return nil, nil, err
	}
	// What a crash has cut off was never said to be durable.
	if err := file.Truncate(end); err != nil {
		return nil, nil, err
	}
	_, err = file.Seek(end, io.SeekStart)
	return &journal{file: file}, storage, err
}

// replay returns where the last whole record ends.
func replay(file io.Reader, storage *raft.MemoryStorage) (int64, error) {
	in := bufio.NewReader(file)
	end := int64(0)
	for {
		head := make([]byte, 5)
		if _, err := io.ReadFull(in, head); err != nil {
			return end, onlyEOF(err)
		}
		body := make([]byte, binary.BigEndian.Uint32(head[1:]))
		if _, err := io.ReadFull(in, body); err != nil {
			return end, onlyEOF(err)
		}
		if err := replayRecord(head[0], body, storage); err != nil {
			return end, err
		}
		end += int64(len(head) + len(body))
	}
}

func onlyEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

func replayRecord(kind byte, body []byte, storage *raft.MemoryStorage) error {
	switch kind {
	case recordHardState:
		state := &pb.HardState{}
		if err := proto.Unmarshal(body, state); err != nil {
			return err
		}
		return storage.SetHardState(state)
	case recordEntry:
		entry := &pb.Entry{}
		if err := proto.Unmarshal(body, entry); err != nil {
			return err
		}
		return storage.Append([]*pb.Entry{entry})
	case recordInstalled, recordMade:
		snapshot := &pb.Snapshot{}
		if err := proto.Unmarshal(body, snapshot); err != nil {
			return err
		}
		if kind == recordInstalled {
			return storage.ApplySnapshot(snapshot)
		}
		return makeSnapshot(storage, snapshot)
	}
	return errors.New("a record of an unknown kind")
}

func makeSnapshot(storage *raft.MemoryStorage, snapshot *pb.Snapshot) error {
	index := snapshot.GetMetadata().GetIndex()
	if _, err := storage.CreateSnapshot(index, snapshot.GetMetadata().GetConfState(), snapshot.GetData()); err != nil {
		return err
	}
	return storage.Compact(index)
}

// bootstrap makes the first snapshot of a group, the same on each of its first members, unless there is something already.
func (j *journal) bootstrap(storage *raft.MemoryStorage, voters []uint64) error {
	if snapshot, err := storage.Snapshot(); err != nil || !raft.IsEmptySnap(snapshot) {
		return err
	}
	first := &pb.Snapshot{
		Data: newMachine().snapshot(),
		Metadata: &pb.SnapshotMetadata{
			Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: voters, AutoLeave: new(false)},
		},
	}
	state := &pb.HardState{Term: new(uint64(1)), Vote: new(uint64(0)), Commit: new(uint64(1))}
	return j.write(storage, state, nil, first)
}

// write makes all of it durable, then puts it into the storage.
func (j *journal) write(storage *raft.MemoryStorage, state *pb.HardState, entries []*pb.Entry, snapshot *pb.Snapshot) error {
	j.lock.Lock()
	defer j.lock.Unlock()
	if !raft.IsEmptySnap(snapshot) {
		j.add(recordInstalled, snapshot)
	}
	for _, entry := range entries {
		j.add(recordEntry, entry)
	}
	if !raft.IsEmptyHardState(state) {
		j.add(recordHardState, state)
	}
	if err := j.sync(); err != nil {
		return err
	}
	if !raft.IsEmptySnap(snapshot) {
		if err := storage.ApplySnapshot(snapshot); err != nil {
			return err
		}
	}
	if err := storage.Append(entries); err != nil {
		return err
	}
	if !raft.IsEmptyHardState(state) {
		return storage.SetHardState(state)
	}
	return nil
}

// writeSnapshot keeps a snapshot of this node's own and gives up the log before it.
func (j *journal) writeSnapshot(storage *raft.MemoryStorage, snapshot *pb.Snapshot) error {
	j.lock.Lock()
	defer j.lock.Unlock()
	j.add(recordMade, snapshot)
	if err := j.sync(); err != nil {
		return err
	}
	return makeSnapshot(storage, snapshot)
}

func (j *journal) add(kind byte, message proto.Message) {
	body, err := proto.Marshal(message)
	must(err)
	j.pending = append(j.pending, kind)
	j.pending = binary.BigEndian.AppendUint32(j.pending, uint32(len(body)))
	j.pending = append(j.pending, body...)
}

func (j *journal) sync() error {
	if len(j.pending) == 0 {
		return nil
	}
	defer func() { j.pending = j.pending[:0] }()
	if _, err := j.file.Write(j.pending); err != nil {
		return err
	}
	return j.file.Sync()
}
