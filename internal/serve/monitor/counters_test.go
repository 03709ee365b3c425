package monitor

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestEveryHookOfTheUserStillFires(t *testing.T) {
	var user node.Hooks
	calls := map[string]int{}
	for field, hook := range reflect.ValueOf(&user).Elem().Fields() {
		hook.Set(reflect.MakeFunc(field.Type, func([]reflect.Value) []reflect.Value {
			calls[field.Name]++
			return nil
		}))
	}
	for field, hook := range reflect.ValueOf(new(Counters).Hooks(user)).Fields() {
		var args []reflect.Value
		for in := range field.Type.Ins() {
			args = append(args, reflect.Zero(in))
		}
		hook.Call(args)
		require.Equal(t, 1, calls[field.Name], field.Name)
	}
}

func TestRecordingDoesNotAllocate(t *testing.T) {
	var c Counters
	require.Zero(t, testing.AllocsPerRun(9, func() {
		for port := range Peer {
			c.Request(port, rpc.VerbGet, rpc.CodeOK)
			c.Request(port, 255, 255) // from a newer client
			c.Latency(port, 255, time.Millisecond)
			c.Refused(port)
		}
	}))
	require.EqualValues(t, 10*2*3, c.Answered(), "all but the admin port's")
}
