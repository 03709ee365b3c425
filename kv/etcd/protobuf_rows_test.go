package etcd_test

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/ledgerkv/ledgerkv/kv"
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

func TestProtobufRows(t *testing.T) {
	ctx := t.Context()
	store, err := kv.Open(kv.Options{Dir: t.TempDir()})
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close()) }()
	unknownField := []byte{0xf8, 0x07, 1} // field 127, with the value 1
	oneof := structpb.NewStringValue("dark")
	oneof.ProtoReflect().SetUnknown(unknownField)

	t.Run("the codec keeps a oneof and unknown fields", func(t *testing.T) {
		require.NoError(t, settings.On(store).Put(ctx, "theme", oneof))
		read, err := settings.On(store).Get(ctx, "theme")
		require.NoError(t, err)
		require.True(t, proto.Equal(oneof, read), "read %v", read)
	})
	t.Run("the default codec refuses a oneof", func(t *testing.T) {
		err := table.New[string, *structpb.Value]("values").On(store).Put(ctx, "theme", oneof)
		require.ErrorAs(t, err, new(*kv.InvalidError))
	})
	t.Run("the default codec drops unknown fields", func(t *testing.T) {
		times := table.New[string, *timestamppb.Timestamp]("times").On(store)
		stamp := &timestamppb.Timestamp{Seconds: 7}
		stamp.ProtoReflect().SetUnknown(unknownField)
		require.NoError(t, times.Put(ctx, "start", stamp))
		read, err := times.Get(ctx, "start")
		require.NoError(t, err)
		require.True(t, proto.Equal(&timestamppb.Timestamp{Seconds: 7}, read), "read %v", read)
	})
}
