package main

import (
	"encoding/json"
	"sort"
)

// command is what is written: a value under a key. The id tells whose it is.
type command struct {
	ID  string `json:"id"`
	Set string `json:"set"`
	To  string `json:"to"`
}

// machine is the replicated state, the same as in ../machine.ts: values, how many commands were applied, and a checksum of
// all of them in their order.
type machine struct {
	values map[string]string
	count  uint64
	digest uint32
	// header is what quorate's driver has put before its snapshot, to be put there again.
	header []byte
}

// image is the machine as it stands in a snapshot.
type image struct {
	Count  uint64      `json:"count"`
	Digest uint32      `json:"digest"`
	Values [][2]string `json:"values"`
}

func newMachine() *machine {
	return &machine{values: map[string]string{}, digest: 0x811c9dc5, header: emptyHeader}
}

// apply returns how many commands there have been.
func (m *machine) apply(bytes []byte) (command, uint64) {
	var one command
	must(json.Unmarshal(bytes, &one))
	m.values[one.Set] = one.To
	m.count++
	for _, b := range bytes {
		m.digest = (m.digest ^ uint32(b)) * 0x01000193
	}
	return one, m.count
}

func (m *machine) image() image {
	result := image{Count: m.count, Digest: m.digest, Values: [][2]string{}}
	for key, value := range m.values {
		result.Values = append(result.Values, [2]string{key, value})
	}
	sort.Slice(result.Values, func(a, b int) bool { return result.Values[a][0] < result.Values[b][0] })
	return result
}

func (m *machine) snapshot() []byte {
	body, err := json.Marshal(m.image())
	must(err)
	return sealSnapshot(m.header, body)
}

func (m *machine) restore(data []byte) error {
	header, body, err := openSnapshot(data)
	if err != nil {
		return err
	}
	var stored image
	if err := json.Unmarshal(body, &stored); err != nil {
		return err
	}
	m.header, m.count, m.digest, m.values = header, stored.Count, stored.Digest, map[string]string{}
	for _, pair := range stored.Values {
		m.values[pair[0]] = pair[1]
	}
	return nil
}
