// Command raftpb encodes and decodes values with etcd's raftpb package, for
// tools/etcd/differential/raftpb.ts.
//
//	raftpb cases      prints hand-written cases and the traffic of an etcd/raft cluster
//	raftpb exchange   answers one JSON request per line of stdin
package main

import (
	"bufio"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"strconv"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

type golden struct {
	Name string `json:"name"`
	Kind string `json:"kind"`
	Hex  string `json:"hex"`
}

func main() {
	if len(os.Args) == 2 && os.Args[1] == "cases" {
		printCases()
	} else if len(os.Args) == 2 && os.Args[1] == "exchange" {
		exchange()
	} else {
		fmt.Fprintln(os.Stderr, "usage: raftpb cases | exchange")
		os.Exit(2)
	}
}

// printCases prints one JSON object per line.
func printCases() {
	var all []golden
	for _, c := range cases() {
		all = append(all, golden{Name: c.name, Kind: string(c.message.ProtoReflect().Descriptor().Name()), Hex: marshal(c.message)})
	}
	for i, m := range traffic() {
		all = append(all, golden{Name: fmt.Sprintf("traffic %d: %s", i+1, m.GetType()), Kind: "Traffic", Hex: marshal(m)})
	}
	out := json.NewEncoder(os.Stdout)
	for _, g := range all {
		must(out.Encode(g))
	}
}

func marshal(m proto.Message) string {
	out, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	must(err)
	return hex.EncodeToString(out)
}

// request is one value, both as quorate's encoding and as fields in the format of describe.
type request struct {
	Kind   string         `json:"kind"`
	Hex    string         `json:"hex"`
	Fields map[string]any `json:"fields"`
}

// response is documented in test/codec/raftpb.ts.
type response struct {
	Received string         `json:"received"`
	Decoded  map[string]any `json:"decoded"`
	Relayed  string         `json:"relayed"`
	Encoded  string         `json:"encoded"`
}

// exchange decodes the bytes of each request, and separately encodes its fields.
func exchange() {
	in, out := json.NewDecoder(bufio.NewReader(os.Stdin)), json.NewEncoder(os.Stdout)
	for in.More() {
		var r request
		must(in.Decode(&r))
		kind, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName("raftpb." + r.Kind))
		must(err)
		answer := response{Received: r.Hex, Encoded: marshal(build(kind.New(), r.Fields))}
		m := kind.New()
		if err := proto.Unmarshal(unhex(r.Hex), m.Interface()); err != nil {
			answer.Decoded = map[string]any{"error": err.Error()}
		} else {
			answer.Decoded, answer.Relayed = describe(m), marshal(m.Interface())
		}
		must(out.Encode(answer))
	}
}

func unhex(text string) []byte {
	raw, err := hex.DecodeString(text)
	must(err)
	return raw
}

// build is the inverse of describe.
func build(m protoreflect.Message, fields map[string]any) proto.Message {
	for name, value := range fields {
		fd := m.Descriptor().Fields().ByName(protoreflect.Name(name))
		if change, ok := value.(map[string]any); ok && name == "Data" {
			var cc proto.Message = &raftpb.ConfChangeV2{}
			if fields["Type"] == "EntryConfChange" {
				cc = &raftpb.ConfChange{}
			}
			value = marshal(build(cc.ProtoReflect(), change))
		}
		if !fd.IsList() {
			m.Set(fd, buildValue(fd, m.NewField(fd), value))
			continue
		}
		list := m.Mutable(fd).List()
		for _, item := range value.([]any) {
			list.Append(buildValue(fd, list.NewElement(), item))
		}
	}
	return m.Interface()
}

func buildValue(fd protoreflect.FieldDescriptor, empty protoreflect.Value, value any) protoreflect.Value {
	switch fd.Kind() {
	case protoreflect.MessageKind:
		build(empty.Message(), value.(map[string]any))
		return empty
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(fd.Enum().Values().ByName(protoreflect.Name(value.(string))).Number())
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes(unhex(value.(string)))
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(value.(bool))
	default:
		number, err := strconv.ParseUint(value.(string), 10, 64)
		must(err)
		return protoreflect.ValueOfUint64(number)
	}
}

// describe converts a message to JSON values: numbers as strings, bytes as hex, and conf changes decoded.
func describe(m protoreflect.Message) map[string]any {
	out := map[string]any{}
	m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if fd.IsList() {
			list := []any{}
			for i := range v.List().Len() {
				list = append(list, describeValue(fd, v.List().Get(i)))
			}
			out[string(fd.Name())] = list
		} else {
			out[string(fd.Name())] = describeValue(fd, v)
		}
		return true
	})
	if e, ok := m.Interface().(*raftpb.Entry); ok && len(e.GetData()) > 0 {
		switch e.GetType() {
		case raftpb.EntryConfChange:
			out["Data"] = describeBytes(e.GetData(), &raftpb.ConfChange{})
		case raftpb.EntryConfChangeV2:
			out["Data"] = describeBytes(e.GetData(), &raftpb.ConfChangeV2{})
		}
	}
	return out
}

func describeBytes(data []byte, m proto.Message) map[string]any {
	if err := proto.Unmarshal(data, m); err != nil {
		return map[string]any{"error": err.Error()}
	}
	return describe(m.ProtoReflect())
}

func describeValue(fd protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch fd.Kind() {
	case protoreflect.MessageKind:
		return describe(v.Message())
	case protoreflect.EnumKind:
		if known := fd.Enum().Values().ByNumber(v.Enum()); known != nil {
			return string(known.Name())
		}
		return v.Enum()
	case protoreflect.BytesKind:
		return hex.EncodeToString(v.Bytes())
	case protoreflect.BoolKind:
		return v.Bool()
	default:
		return v.String()
	}
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
