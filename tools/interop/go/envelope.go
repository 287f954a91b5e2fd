package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
)

// This file implements RaftNode's encodings of entries, snapshots and forwarded requests. See docs/reference/interop.md.

// seenMembersKind marks an internal RaftNode entry that other implementations skip.
const seenMembersKind = 4

// encodeCommand encodes a command without a client session.
func encodeCommand(command []byte) []byte {
	return append([]byte{0}, command...)
}

func decodeCommand(data []byte) ([]byte, error) {
	if data[0] != 0 {
		return nil, fmt.Errorf("unsupported entry kind %d: client sessions are not implemented", data[0])
	}
	return data[1:], nil
}

// emptyHeader is a snapshot header with no sessions and no addresses.
var emptyHeader = []byte{1, 0, 0}

func encodeSnapshot(header, body []byte) []byte {
	data := binary.BigEndian.AppendUint32([]byte{'q', 's', 1}, uint32(len(header)))
	return append(append(data, header...), body...)
}

func decodeSnapshot(data []byte) (header, body []byte, err error) {
	if len(data) < 7 || !bytes.HasPrefix(data, []byte{'q', 's', 1}) {
		return nil, nil, errors.New("not a version 1 RaftNode snapshot")
	}
	length := int(binary.BigEndian.Uint32(data[3:]))
	if length > len(data)-7 {
		return nil, nil, errors.New("truncated snapshot header")
	}
	header = data[7 : 7+length]
	if !bytes.HasPrefix(header, []byte{1, 0}) {
		return nil, nil, errors.New("snapshot contains client sessions, which are not implemented")
	}
	return header, data[7+length:], nil
}

// decodeProposals returns the entries of a forwarded request. Other request kinds are not supported.
func decodeProposals(request []byte) ([][]byte, error) {
	if len(request) == 0 || request[0] != 0 {
		return nil, errors.New("only proposals can be forwarded to this node")
	}
	var entries [][]byte
	for rest := request[1:]; len(rest) > 0; {
		length, count := binary.Uvarint(rest)
		if count <= 0 || length > uint64(len(rest)-count) {
			return nil, errors.New("truncated entry in request")
		}
		end := count + int(length)
		entries, rest = append(entries, rest[count:end]), rest[end:]
	}
	return entries, nil
}

// A response is the concatenation of one outcome per entry: applied, rejected or unknown.

func encodeApplied(index, term uint64, result []byte) []byte {
	outcome := binary.AppendUvarint(binary.AppendUvarint([]byte{0}, index), term)
	return append(binary.AppendUvarint(outcome, uint64(len(result))), result...)
}

func encodeRejected(reason, message string, leader uint64) []byte {
	return binary.AppendUvarint(appendString(appendString([]byte{3}, reason), message), leader)
}

func encodeUnknown(message string) []byte {
	return appendString([]byte{4}, message)
}

func appendString(to []byte, text string) []byte {
	return append(binary.AppendUvarint(to, uint64(len(text))), text...)
}
