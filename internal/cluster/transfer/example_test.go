package transfer_test

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"

	"github.com/ledgerkv/ledgerkv/internal/cluster/transfer"
)

// The two sides of a transfer are fed frames and the time. Here the network is a loop.
func ExampleFetches() {
	id := snapshot.Identity{Group: 1, Incarnation: 1}
	leader, _ := snapshot.Open(disk.New(1), "images", id)
	follower, _ := snapshot.Open(disk.New(2), "images", id)
	w, _ := leader.Create(raft.Base{ID: raft.EntryID{Index: 42, Term: 2}})
	w.Chunk([]byte("alpha"))
	meta, err := w.Commit()
	if err != nil {
		panic(err)
	}

	offers := transfer.NewOffers(transfer.OffersOptions{})
	fetches := transfer.NewFetches(transfer.FetchesOptions{}, func(raft.GroupID) (transfer.Target, bool) {
		return transfer.Target{Identity: id, Store: follower}, true
	})
	image, err := leader.Open(meta)
	if err != nil {
		panic(err)
	}
	offers.Offer(transfer.Offer{Peer: "n2", Term: 2, Meta: meta, Source: image})
	for now := raft.Monotonic(1); ; now++ {
		out := offers.Turn(now)
		for _, sent := range out.Sent {
			fmt.Println("sent to", sent.Peer, sent.Err)
			return
		}
		for _, f := range out.Frames {
			if err := fetches.Handle(now, "n1", f.Head, f.Body); err != nil {
				panic(err)
			}
		}
		back := fetches.Turn(now)
		for _, a := range back.Arrived {
			fmt.Println("arrived", a.Meta.Base.ID)
		}
		for _, f := range back.Frames {
			if err := offers.Handle(now, "n2", f.Head); err != nil {
				panic(err)
			}
		}
	}
	// Output:
	// arrived 42(t2)
	// sent to n2 <nil>
}
