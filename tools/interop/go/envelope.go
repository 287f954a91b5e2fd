package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
)

// This file implements RaftNode's encodings of entries, snapshots and requests. See docs/reference/interop.md.

const (
	commandKind = 0
	// These kinds mark internal RaftNode entries, which other implementations skip.
	admitKind            = 4
	requestChecksumsKind = 6
	reportChecksumKind   = 7
)

const timestampSize = 6

var snapshotMagic = []byte{'q', 's', 3}

// encodeCommand encodes a command without a timestamp, a proposer tag or a client session.
func encodeCommand(command []byte) []byte {
	return bytes.Join([][]byte{make([]byte, timestampSize), {0, 0, commandKind}, command}, nil)
}

// decodeEntry returns the command in an entry, or nil if the entry must be skipped.
func decodeEntry(data []byte) ([]byte, error) {
	// A new leader's entry is empty.
	if len(data) == 0 {
		return nil, nil
	}
	if len(data) < timestampSize {
		return nil, errors.New("truncated entry")
	}
	data = data[timestampSize:]
	// Skip the proposer's tag: its incarnation and proposal number.
	for range 2 {
		_, count := binary.Uvarint(data)
		if count <= 0 || count == len(data) {
			return nil, errors.New("truncated entry")
		}
		data = data[count:]
	}
	switch data[0] {
	case commandKind:
		return data[1:], nil
	case admitKind, requestChecksumsKind, reportChecksumKind:
		return nil, nil
	}
	return nil, fmt.Errorf("unsupported entry kind %d: client sessions and idempotency keys are not implemented", data[0])
}

// encodeSnapshot writes an empty header, because this node does not track RaftNode's own state.
func encodeSnapshot(body []byte) []byte {
	return bytes.Join([][]byte{snapshotMagic, {0, 0, 0, 0}, body}, nil)
}

// decodeSnapshot returns the state machine data.
func decodeSnapshot(data []byte) ([]byte, error) {
	if len(data) < 7 || !bytes.HasPrefix(data, snapshotMagic) {
		return nil, errors.New("not a version 3 RaftNode snapshot")
	}
	length := int(binary.BigEndian.Uint32(data[3:]))
	if length > len(data)-7 {
		return nil, errors.New("truncated snapshot header")
	}
	return data[7+length:], nil
}

type requestHeader struct {
	Type string `json:"type"`
	Term uint64 `json:"term"`
}

// decodeRequest returns the header and the payloads of a request.
func decodeRequest(request []byte) (header requestHeader, payloads [][]byte, err error) {
	for len(request) > 0 {
		length, count := binary.Uvarint(request)
		if count <= 0 || length > uint64(len(request)-count) {
			return header, nil, errors.New("truncated request")
		}
		end := count + int(length)
		payloads, request = append(payloads, request[count:end]), request[end:]
	}
	if len(payloads) == 0 {
		return header, nil, errors.New("empty request")
	}
	err = json.Unmarshal(payloads[0], &header)
	return header, payloads[1:], err
}

// encodeAppended is the response to a propose request whose first entry was appended at index.
func encodeAppended(index uint64) []byte {
	return fmt.Appendf(nil, `{"value":%d}`, index)
}

// encodeRefusal is the response to a request that had no effect.
func encodeRefusal(reason, message string) []byte {
	response, err := json.Marshal(map[string]any{"error": map[string]string{"reason": reason, "message": message}})
	must(err)
	return response
}
