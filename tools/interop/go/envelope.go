package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
)

// The bytes of quorate's driver, docs/reference/interop.md: what stands before a command, before a snapshot, and around a question.

// participants is the kind of an entry of quorate's driver that is no command: the members that have taken part.
const participants = 4

// sealCommand marks a command that belongs to no client session.
func sealCommand(command []byte) []byte {
	return append([]byte{0}, command...)
}

func openCommand(data []byte) ([]byte, error) {
	if data[0] != 0 {
		return nil, fmt.Errorf("an entry of kind %d: this program keeps no client sessions", data[0])
	}
	return data[1:], nil
}

// emptyHeader has no sessions (a list of one byte, the number 0) and no addresses.
var emptyHeader = []byte{1, 0, 0}

func sealSnapshot(header, body []byte) []byte {
	data := binary.BigEndian.AppendUint32([]byte{'q', 's', 1}, uint32(len(header)))
	return append(append(data, header...), body...)
}

func openSnapshot(data []byte) (header, body []byte, err error) {
	if len(data) < 7 || !bytes.HasPrefix(data, []byte{'q', 's', 1}) {
		return nil, nil, errors.New("a snapshot that is not of quorate's driver, version 1")
	}
	length := int(binary.BigEndian.Uint32(data[3:]))
	if length > len(data)-7 {
		return nil, nil, errors.New("a snapshot that ends within its header")
	}
	header = data[7 : 7+length]
	if !bytes.HasPrefix(header, []byte{1, 0}) {
		return nil, nil, errors.New("a snapshot with client sessions, of which this program keeps none")
	}
	return header, data[7+length:], nil
}

// openQuestion returns the entries that a quorate node wants to have proposed. Everything else it has to ask of another node.
func openQuestion(question []byte) ([][]byte, error) {
	if len(question) == 0 || question[0] != 0 {
		return nil, errors.New("this node only takes proposals for others")
	}
	var entries [][]byte
	for rest := question[1:]; len(rest) > 0; {
		length, count := binary.Uvarint(rest)
		if count <= 0 || length > uint64(len(rest)-count) {
			return nil, errors.New("a question that ends within an entry")
		}
		end := count + int(length)
		entries, rest = append(entries, rest[count:end]), rest[end:]
	}
	return entries, nil
}

// What came of an entry: the answer to a question has as many of them as there were entries, one behind the other.

func answered(index, term uint64, result []byte) []byte {
	part := binary.AppendUvarint(binary.AppendUvarint([]byte{0}, index), term)
	return append(binary.AppendUvarint(part, uint64(len(result))), result...)
}

func refused(reason, why string, leader uint64) []byte {
	return binary.AppendUvarint(appendText(appendText([]byte{3}, reason), why), leader)
}

func unknown(why string) []byte {
	return appendText([]byte{4}, why)
}

// refusedQuestion is the whole answer to a question about anything else than entries.
func refusedQuestion(reason, why string) []byte {
	return append(appendText(appendText([]byte{3}, reason), why), 0)
}

func appendText(to []byte, text string) []byte {
	return append(binary.AppendUvarint(to, uint64(len(text))), text...)
}
