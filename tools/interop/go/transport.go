package main

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Frame kinds. The format is defined in ../framing.ts.
const (
	frameHello byte = iota + 1
	frameMessage
	frameRequest
	frameResponse
)

const maxFrameBytes = 64 << 20

// transport sends messages over one outbound connection per peer and serves inbound connections.
type transport struct {
	self    uint64
	node    *node
	mu      sync.Mutex
	peers   map[uint64]*peer
	address map[uint64]string
}

type peer struct {
	queue chan *pb.Message
}

func newTransport(self uint64, n *node) *transport {
	return &transport{self: self, node: n, peers: map[uint64]*peer{}, address: map[uint64]string{}}
}

func (t *transport) setAddresses(addresses map[uint64]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, address := range addresses {
		t.address[id] = address
	}
}

func (t *transport) addressOf(id uint64) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.address[id]
}

// send never blocks. If the peer's queue is full, it drops the message and reports the peer as unreachable.
func (t *transport) send(m *pb.Message) {
	p := t.peers[m.GetTo()]
	if p == nil {
		p = &peer{queue: make(chan *pb.Message, 4096)}
		t.peers[m.GetTo()] = p
		go t.sendLoop(m.GetTo(), p)
	}
	select {
	case p.queue <- m:
	default:
		go t.node.onDropped(m)
	}
}

// sendLoop writes a peer's queued messages and reconnects after an error.
func (t *transport) sendLoop(id uint64, p *peer) {
	var connection net.Conn
	for m := range p.queue {
		if connection == nil {
			connection = t.dial(id)
		}
		if connection == nil {
			t.node.onDropped(m)
			continue
		}
		body, err := proto.Marshal(m)
		must(err)
		if err := writeFrame(connection, frameMessage, body); err != nil {
			_ = connection.Close()
			connection = nil
			t.node.onDropped(m)
			continue
		}
		if m.GetType() == pb.MsgSnap {
			t.node.onSnapshotSent(id)
		}
	}
}

func (t *transport) dial(id uint64) net.Conn {
	connection, err := net.DialTimeout("tcp", t.addressOf(id), time.Second)
	if err != nil {
		// Back off before the next attempt.
		time.Sleep(20 * time.Millisecond)
		return nil
	}
	hello := binary.BigEndian.AppendUint64(nil, t.self)
	if writeFrame(connection, frameHello, hello) != nil {
		_ = connection.Close()
		return nil
	}
	// The peer sends nothing on this connection. Read only to detect that it closed.
	go func() {
		_, _ = io.Copy(io.Discard, connection)
		_ = connection.Close()
	}()
	return connection
}

func (t *transport) accept(listener net.Listener) {
	for {
		connection, err := listener.Accept()
		must(err)
		go func() {
			_ = t.serve(connection)
			_ = connection.Close()
		}()
	}
}

// serve reads a hello frame, then messages and requests. Responses use the same connection.
func (t *transport) serve(connection net.Conn) error {
	kind, hello, err := readFrame(connection)
	if err != nil || kind != frameHello || len(hello) != 8 {
		return errors.New("expected a hello frame")
	}
	var writeMu sync.Mutex
	for {
		kind, body, err := readFrame(connection)
		if err != nil {
			return err
		}
		switch kind {
		case frameMessage:
			m := &pb.Message{}
			if err := proto.Unmarshal(body, m); err != nil {
				return err
			}
			t.node.onMessage(m)
		case frameRequest:
			if len(body) < 4 {
				return errors.New("request frame has no id")
			}
			t.node.onRequest(body[4:], func(response []byte) {
				writeMu.Lock()
				defer writeMu.Unlock()
				_ = writeFrame(connection, frameResponse, append(body[:4:4], response...))
			})
		default:
			return errors.New("unknown frame kind")
		}
	}
}

func writeFrame(to io.Writer, kind byte, body []byte) error {
	frame := binary.BigEndian.AppendUint32(make([]byte, 0, 5+len(body)), uint32(1+len(body)))
	_, err := to.Write(append(append(frame, kind), body...))
	return err
}

func readFrame(from io.Reader) (byte, []byte, error) {
	header := make([]byte, 5)
	if _, err := io.ReadFull(from, header); err != nil {
		return 0, nil, err
	}
	length := binary.BigEndian.Uint32(header)
	if length < 1 || length > maxFrameBytes {
		return 0, nil, errors.New("invalid frame length")
	}
	body := make([]byte, length-1)
	_, err := io.ReadFull(from, body)
	return header[4], body, err
}
