package etcd_test

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/cmd/protoc-gen-go/testdata/extensions/base"
	"google.golang.org/protobuf/cmd/protoc-gen-go/testdata/extensions/ext"
	hybrid "google.golang.org/protobuf/cmd/protoc-gen-go/testdata/nameclash/test_name_clash_hybrid"
	opaque "google.golang.org/protobuf/cmd/protoc-gen-go/testdata/nameclash/test_name_clash_opaque"
	"google.golang.org/protobuf/cmd/protoc-gen-go/testdata/proto2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// This file backs "Protobuf rows" in docs/guides/tables.md. It is in this module because the root module does not
// import protobuf.

type protoCodec struct{}

func (protoCodec) Marshal(row any) ([]byte, error) { return proto.Marshal(row.(proto.Message)) }

func (protoCodec) Unmarshal(data []byte, pointer any) error {
	row := reflect.ValueOf(pointer).Elem() // a nil pointer to the message type
	row.Set(reflect.New(row.Type().Elem()))
	return proto.Unmarshal(data, row.Interface().(proto.Message))
}

var settings = table.NewWith[string, *structpb.Value]("settings", table.Options{Codec: protoCodec{}})

var unknownField = []byte{0xf8, 0x07, 1} // field 127, with the value 1

func TestProtobufRows(t *testing.T) {
	ctx := t.Context()
	store, err := kv.Open(kv.Options{Dir: t.TempDir()})
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close()) }()
	oneof := structpb.NewStringValue("dark")
	oneof.ProtoReflect().SetUnknown(unknownField)

	t.Run("the codec keeps a oneof and unknown fields", func(t *testing.T) {
		require.NoError(t, settings.On(store).Put(ctx, "theme", oneof))
		read, err := settings.On(store).Get(ctx, "theme")
		require.NoError(t, err)
		require.True(t, proto.Equal(oneof, read), "read %v", read)
	})
	for name, codec := range map[string]table.Codec{"msgpack": nil, "json": table.JSON{}} {
		t.Run(name+" stores a message whole or refuses it", func(t *testing.T) { testBuiltinCodec(t, store, name, codec) })
	}
}

// holder has a message in each sort of place.
type holder struct {
	*timestamppb.Timestamp
	Any      any
	Opaque   *opaque.M1
	Hybrid   *hybrid.M1
	Nested   map[string][]*opaque.M1
	Extended *base.BaseMessage
	Oneof    *hybrid.M4
	Bytes    *proto2.FieldTestMessage
	Dynamic  *dynamicpb.Message
	Wire     *wireEncoded
	Careless *jsonEncoded
}

// wireEncoded stores its message in protobuf's encoding.
type wireEncoded struct{ M *opaque.M1 }

func (w wireEncoded) MarshalText() ([]byte, error) {
	data, err := proto.Marshal(w.M)
	return hex.AppendEncode(nil, data), err
}

func (w *wireEncoded) UnmarshalText(text []byte) error {
	w.M = new(opaque.M1)
	data, err := hex.AppendDecode(nil, text)
	return errors.Join(err, proto.Unmarshal(data, w.M))
}

// jsonEncoded drops the private fields of its message.
type jsonEncoded struct{ M *opaque.M1 }

func (j jsonEncoded) MarshalText() ([]byte, error)     { return json.Marshal(j.M) }
func (j *jsonEncoded) UnmarshalText(text []byte) error { return json.Unmarshal(text, &j.M) }

func testBuiltinCodec(t *testing.T, store *kv.Store, name string, codec table.Codec) {
	ctx := t.Context()
	rows := table.NewWith[int, holder](name, table.Options{Codec: codec}).On(store)
	jobs := stream.NewWith[holder](name+"-jobs", codec)
	private := opaque.M1_builder{Foo: new(int32(7))}.Build()
	unknown := &timestamppb.Timestamp{Seconds: 7}
	unknown.ProtoReflect().SetUnknown(unknownField)
	extended := new(base.BaseMessage)
	proto.SetExtension(extended, ext.E_ExtensionBool, true)

	refused := []holder{
		{Opaque: private}, {Any: private}, {Any: []any{map[string]any{"a": private}}},
		{Nested: map[string][]*opaque.M1{"a": {nil, private}}}, {Timestamp: unknown}, {Any: unknown},
		{Extended: extended}, {Oneof: hybrid.M4_builder{GetGetGetFoo: new(int32(1))}.Build()},
		{Dynamic: dynamicpb.NewMessage(unknown.ProtoReflect().Descriptor())}, {Careless: &jsonEncoded{private}},
	}
	if codec != nil {
		refused = append(refused, holder{Bytes: &proto2.FieldTestMessage{OptionalBytes: []byte{}}})
	}
	for i, row := range refused {
		err := rows.Put(ctx, 1, row)
		require.ErrorAs(t, err, new(*kv.InvalidError), "row %d", i)
		require.ErrorContains(t, err, "a Codec that calls proto.Marshal", "row %d", i)
		err = kv.Update(ctx, store, func(tx *kv.Tx) error { jobs.Append(tx, row); return nil })
		require.ErrorContains(t, err, "stream.NewWith", "job %d", i)
	}

	whole := holder{
		Timestamp: &timestamppb.Timestamp{Seconds: 7},
		Any:       structpb.NewStringValue("dark"),
		Opaque:    new(opaque.M1),
		Hybrid:    hybrid.M1_builder{Foo: new(int32(0))}.Build(),
		Wire:      &wireEncoded{private},
	}
	proto.Size(whole.Hybrid) // This fills a private cache.
	require.NoError(t, rows.Put(ctx, 1, whole))
	read, err := rows.Get(ctx, 1)
	require.NoError(t, err)
	require.True(t, proto.Equal(whole.Timestamp, read.Timestamp))
	require.True(t, proto.Equal(whole.Opaque, read.Opaque))
	require.True(t, proto.Equal(whole.Hybrid, read.Hybrid))
	require.True(t, proto.Equal(private, read.Wire.M))
}
