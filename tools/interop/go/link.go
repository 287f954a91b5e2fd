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

// What a frame holds. A frame is its length in four bytes, its kind, and that; ../framing.ts is the same.
const (
	frameHello byte = iota + 1
	frameMessage
	frameQuestion
	frameAnswer
)

const longestFrame = 64 << 20

// links carries messages: over a connection of its own to each peer, and from whoever connects.
type links struct {
	self    uint64
	node    *node
	lock    sync.Mutex
	peers   map[uint64]*peer
	address map[uint64]string
}

type peer struct {
	queue chan *pb.Message
}

func newLinks(self uint64, n *node) *links {
	return &links{self: self, node: n, peers: map[uint64]*peer{}, address: map[uint64]string{}}
}

func (l *links) setAddresses(addresses map[uint64]string) {
	l.lock.Lock()
	defer l.lock.Unlock()
	for id, address := range addresses {
		l.address[id] = address
	}
}

func (l *links) addressOf(id uint64) string {
	l.lock.Lock()
	defer l.lock.Unlock()
	return l.address[id]
}

// send never waits: what does not fit into the queue is lost, and raft is told.
func (l *links) send(m *pb.Message) {
	one := l.peers[m.GetTo()]
	if one == nil {
		one = &peer{queue: make(chan *pb.Message, 4096)}
		l.peers[m.GetTo()] = one
		go l.carry(m.GetTo(), one)
	}
	select {
	case one.queue <- m:
	default:
		go l.node.lost(m)
	}
}

// carry writes what is queued for a peer, and connects again when that fails.
func (l *links) carry(id uint64, one *peer) {
	var connection net.Conn
	for m := range one.queue {
		if connection == nil {
			connection = l.dial(id)
		}
		if connection == nil {
			l.node.lost(m)
			continue
		}
		body, err := proto.Marshal(m)
		must(err)
		if err := writeFrame(connection, frameMessage, body); err != nil {
			_ = connection.Close()
			connection = nil
			l.node.lost(m)
			continue
		}
		if m.GetType() == pb.MsgSnap {
			l.node.snapshotSent(id)
		}
	}
}

func (l *links) dial(id uint64) net.Conn {
	connection, err := net.DialTimeout("tcp", l.addressOf(id), time.Second)
	if err != nil {
		// Not at once again: whatever else is queued by then is lost as well.
		time.Sleep(20 * time.Millisecond)
		return nil
	}
	hello := binary.BigEndian.AppendUint64(nil, l.self)
	if writeFrame(connection, frameHello, hello) != nil {
		_ = connection.Close()
		return nil
	}
	// Nothing comes back over it, except its end.
	go func() {
		_, _ = io.Copy(io.Discard, connection)
		_ = connection.Close()
	}()
	return connection
}

func (l *links) accept(listener net.Listener) {
	for {
		connection, err := listener.Accept()
		must(err)
		go func() {
			_ = l.serve(connection)
			_ = connection.Close()
		}()
	}
}

// serve reads one connection: a hello, then messages and questions. Answers go back over the same connection.
func (l *links) serve(connection net.Conn) error {
	kind, hello, err := readFrame(connection)
	if err != nil || kind != frameHello || len(hello) != 8 {
		return errors.New("no hello")
	}
	var writing sync.Mutex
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
			l.node.received(m)
		case frameQuestion:
			if len(body) < 4 {
				return errors.New("a question without a number")
			}
			l.node.asked(body[4:], func(answer []byte) {
				writing.Lock()
				defer writing.Unlock()
				_ = writeFrame(connection, frameAnswer, append(body[:4:4], answer...))
			})
		default:
			return errors.New("a frame of an unknown kind")
		}
	}
}

func writeFrame(to io.Writer, kind byte, body []byte) error {
	frame := binary.BigEndian.AppendUint32(make([]byte, 0, 5+len(body)), uint32(1+len(body)))
	_, err := to.Write(append(append(frame, kind), body...))
	return err
}

func readFrame(from io.Reader) (byte, []byte, error) {
	head := make([]byte, 5)
	if _, err := io.ReadFull(from, head); err != nil {
		return 0, nil, err
	}
	length := binary.BigEndian.Uint32(head)
	if length < 1 || length > longestFrame {
		return 0, nil, errors.New("a frame of an impossible length")
	}
	body := make([]byte, length-1)
	_, err := io.ReadFull(from, body)
	return head[4], body, err
}
