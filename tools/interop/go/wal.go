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

// Record kinds. A record is a kind byte, a big-endian uint32 length and a protobuf message.
const (
	recordHardState byte = iota + 1
	recordEntry
	// recordInstalledSnapshot replaces the entire log.
	recordInstalledSnapshot
	// recordLocalSnapshot compacts the log up to the snapshot index.
	recordLocalSnapshot
)

// wal is an append-only write-ahead log. Replaying it rebuilds the MemoryStorage.
type wal struct {
	// mu is needed in asynchronous mode, where two goroutines write.
	mu      sync.Mutex
	file    *os.File
	pending []byte
}

func openWAL(path string) (*wal, *raft.MemoryStorage, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, nil, err
	}
	storage := raft.NewMemoryStorage()
	end, err := replay(file, storage)
	if err != nil {
		return nil, nil, err
	}
	// Discard a torn last record. It was never acknowledged.
	if err := file.Truncate(end); err != nil {
		return nil, nil, err
	}
	_, err = file.Seek(end, io.SeekStart)
	return &wal{file: file}, storage, err
}

// replay loads the records into storage and returns the end offset of the last complete one.
func replay(file io.Reader, storage *raft.MemoryStorage) (int64, error) {
	in := bufio.NewReader(file)
	end := int64(0)
	for {
		header := make([]byte, 5)
		if _, err := io.ReadFull(in, header); err != nil {
			return end, ignoreEOF(err)
		}
		body := make([]byte, binary.BigEndian.Uint32(header[1:]))
		if _, err := io.ReadFull(in, body); err != nil {
			return end, ignoreEOF(err)
		}
		if err := replayRecord(header[0], body, storage); err != nil {
			return end, err
		}
		end += int64(len(header) + len(body))
	}
}

func ignoreEOF(err error) error {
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
	case recordInstalledSnapshot, recordLocalSnapshot:
		snapshot := &pb.Snapshot{}
		if err := proto.Unmarshal(body, snapshot); err != nil {
			return err
		}
		if kind == recordInstalledSnapshot {
			return storage.ApplySnapshot(snapshot)
		}
		return snapshotAndCompact(storage, snapshot)
	}
	return errors.New("unknown record kind")
}

func snapshotAndCompact(storage *raft.MemoryStorage, snapshot *pb.Snapshot) error {
	index := snapshot.GetMetadata().GetIndex()
	if _, err := storage.CreateSnapshot(index, snapshot.GetMetadata().GetConfState(), snapshot.GetData()); err != nil {
		return err
	}
	return storage.Compact(index)
}

// bootstrap writes the same initial snapshot and hard state as RaftNode, unless a snapshot already exists.
func (w *wal) bootstrap(storage *raft.MemoryStorage, voters []uint64) error {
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
	return w.write(storage, state, nil, first)
}

// write persists the snapshot, entries and hard state, then adds them to storage.
func (w *wal) write(storage *raft.MemoryStorage, state *pb.HardState, entries []*pb.Entry, snapshot *pb.Snapshot) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !raft.IsEmptySnap(snapshot) {
		w.add(recordInstalledSnapshot, snapshot)
	}
	for _, entry := range entries {
		w.add(recordEntry, entry)
	}
	if !raft.IsEmptyHardState(state) {
		w.add(recordHardState, state)
	}
	if err := w.sync(); err != nil {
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

// writeSnapshot persists a local snapshot and compacts storage.
func (w *wal) writeSnapshot(storage *raft.MemoryStorage, snapshot *pb.Snapshot) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.add(recordLocalSnapshot, snapshot)
	if err := w.sync(); err != nil {
		return err
	}
	return snapshotAndCompact(storage, snapshot)
}

func (w *wal) add(kind byte, message proto.Message) {
	body, err := proto.Marshal(message)
	must(err)
	w.pending = append(w.pending, kind)
	w.pending = binary.BigEndian.AppendUint32(w.pending, uint32(len(body)))
	w.pending = append(w.pending, body...)
}

func (w *wal) sync() error {
	if len(w.pending) == 0 {
		return nil
	}
	defer func() { w.pending = w.pending[:0] }()
	if _, err := w.file.Write(w.pending); err != nil {
		return err
	}
	return w.file.Sync()
}
