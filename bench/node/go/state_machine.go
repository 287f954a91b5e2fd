package main

import (
	"encoding/binary"
	"encoding/json"
	"io"
	"sync"
)

// state matches State in ../protocol.ts.
type state struct {
	Commands, Bytes uint64
	Hash            uint32
}

// stateMachine does the same work as the one in ../state-machine.ts.
type stateMachine struct {
	mutex   sync.Mutex
	current state
}

func (m *stateMachine) apply(command []byte) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.current.Commands++
	m.current.Bytes += uint64(len(command))
	m.current.Hash = m.current.Hash*31 + uint32(binary.BigEndian.Uint16(command))
}

func (m *stateMachine) state() state {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return m.current
}

func (m *stateMachine) restore(snapshot io.Reader) error {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return json.NewDecoder(snapshot).Decode(&m.current)
}

func (s state) save(snapshot io.Writer) error {
	return json.NewEncoder(snapshot).Encode(s)
}
