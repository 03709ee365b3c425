package kvmachine_test

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// FuzzApply applies any bytes as an entry between two that are in order: no panic, no failure, and
// the same results and state on two engines and however the entries are cut into batches.
func FuzzApply(f *testing.F) {
	g := generator{rand.New(rand.NewPCG(1, 1))}
	for range 50 {
		f.Add(g.command(3).body)
		f.Add(kvmachine.InSession(kvmachine.AppendTxn(nil, g.reserving(3)), 7, 1, 1))
	}
	message := model.Message{Key: b("k"), Headers: []model.Header{{Name: "h", Value: "v"}}, Body: b("body")}
	streams := kvmachine.AppendTxn(nil, model.If(model.NextOffset("s").Equals(0)).
		Then(model.AppendMessage("s", message), model.SetRetention("s", model.Retention{KeepBytes: 1})).
		Then(model.DeleteStream("s"), model.SetDefaultRetention(model.Retention{KeepFor: time.Hour})))
	for at := range streams { // Each byte of the encoding is wrong once.
		wrong := bytes.Clone(streams)
		wrong[at] ^= 0x81
		f.Add(wrong)
	}
	f.Add(streams)
	f.Fuzz(func(t *testing.T, body []byte) {
		before := bytes.Clone(body)
		last := model.Do(model.Put(b("a"), b("3"))) // It yields if the entry has reserved its key.
		last.Reservation.ID = 1
		bodies := [][]byte{kvmachine.AppendPut(nil, b("a"), b("1")), kvmachine.AppendPut(nil, b("b"), b("2")),
			kvmachine.AppendGrant(nil, 7, time.Second), body, kvmachine.AppendTxn(nil, last)}
		var entries []statemachine.Entry
		for i, body := range bodies {
			entries = append(entries, statemachine.Entry{Index: statemachine.Index(i + 1), Format: config.HighestFormat, Body: body})
		}
		entries[3].Format = uint32(min(1+len(body)%(2*config.HighestFormat), config.HighestFormat))
		if len(body) == len(streams) {
			entries[3].Format = kvmachine.FormatStreams
		}
		together, apart := kvmachine.NewMachine(btree.New()), kvmachine.NewMachine(enginetest.NewModel())
		results := make([]statemachine.Result, len(entries))
		if err := together.Apply(entries, 5, results); err != nil {
			t.Fatal(err)
		}
		for i, e := range entries {
			one := make([]statemachine.Result, 1)
			if err := apart.Apply([]statemachine.Entry{e}, e.Index, one); err != nil {
				t.Fatal(err)
			}
			if one[0].Value != results[i].Value {
				t.Fatalf("entry %d gave revision %d alone and %d in a batch", e.Index, one[0].Value, results[i].Value)
			}
		}
		if stateHash(t, together) != stateHash(t, apart) {
			t.Fatal("the states differ")
		}
		if !bytes.Equal(before, body) {
			t.Fatal("the entry was changed")
		}
	})
}
