package main

import (
	"encoding/json"
	"sort"
)

// command sets a key. ID matches an applied entry to its pending proposal.
type command struct {
	ID    string `json:"id"`
	Key   string `json:"key"`
	Value string `json:"value"`
}

// machine is the key-value state machine. It must behave exactly like ../machine.ts.
type machine struct {
	values   map[string]string
	count    uint64
	checksum uint32
}

// dump is the full state, as stored in a snapshot.
type dump struct {
	Count    uint64      `json:"count"`
	Checksum uint32      `json:"checksum"`
	Values   [][2]string `json:"values"`
}

func newMachine() *machine {
	return &machine{values: map[string]string{}, checksum: 0x811c9dc5}
}

// apply returns the decoded command and the number of commands applied so far.
func (m *machine) apply(bytes []byte) (command, uint64) {
	var cmd command
	must(json.Unmarshal(bytes, &cmd))
	m.values[cmd.Key] = cmd.Value
	m.count++
	for _, b := range bytes {
		m.checksum = (m.checksum ^ uint32(b)) * 0x01000193
	}
	return cmd, m.count
}

func (m *machine) dump() dump {
	result := dump{Count: m.count, Checksum: m.checksum, Values: [][2]string{}}
	for key, value := range m.values {
		result.Values = append(result.Values, [2]string{key, value})
	}
	sort.Slice(result.Values, func(a, b int) bool { return result.Values[a][0] < result.Values[b][0] })
	return result
}

func (m *machine) snapshot() []byte {
	body, err := json.Marshal(m.dump())
	must(err)
	return encodeSnapshot(body)
}

func (m *machine) restore(data []byte) error {
	body, err := decodeSnapshot(data)
	if err != nil {
		return err
	}
	var stored dump
	if err := json.Unmarshal(body, &stored); err != nil {
		return err
	}
	m.count, m.checksum, m.values = stored.Count, stored.Checksum, map[string]string{}
	for _, pair := range stored.Values {
		m.values[pair[0]] = pair[1]
	}
	return nil
}
