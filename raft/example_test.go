package raft_test

import (
	"errors"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A group of one: the caller tells the time and when outputs are durable, and carries out what the
// core says.
func Example() {
	alone := raft.Configuration{Members: []raft.Member{{ID: "n1", Address: "127.0.0.1:7412", Voter: true}}}
	core, err := raft.New(raft.Config{ID: "n1"}, raft.Restart{Base: raft.Base{Configuration: alone}})
	if err != nil {
		fmt.Println(err)
		return
	}
	carryOut := func() {
		for core.HasOutput() {
			o := core.Output() // write State, Truncate and Append; send Send
			for _, e := range o.Append {
				fmt.Printf("append %s %q\n", e.ID, e.Body)
			}
			core.Synced(o.Seq) // flushed: now SendSynced may leave
			core.Applied(o.Commit)
			for _, r := range o.Reads {
				fmt.Println("read at", r.Index)
			}
		}
	}
	core.Tick(0)
	carryOut()
	body := []byte("hello")
	if err := core.Propose([]raft.Entry{{Kind: raft.KindData, Size: raft.RecordSize(len(body)), Body: body}}); err != nil {
		fmt.Println(err)
	}
	carryOut()
	if err := core.ReadIndex(raft.ReadID{Boot: 1, Counter: 1}); err != nil {
		fmt.Println(err)
	}
	carryOut()
	fmt.Println(core.Status().Role, "of term", core.Status().State.Term, "has applied", core.Status().Applied)
	// Output:
	// append 1(t1) ""
	// append 2(t1) "hello"
	// read at 2
	// leader of term 1 has applied 2
}

// drive carries out a core's outputs as if they were durable at once, and returns the messages to send.
func drive(core *raft.Core) (send []raft.Message) {
	for core.HasOutput() {
		o := core.Output()
		send = slices.Concat(send, o.Send, o.SendSynced)
		core.Synced(o.Seq)
		core.Applied(o.Commit)
	}
	return send
}

// A replica without members waits until it is told with which ones its group begins.
func ExampleCore_SetFirstMembers() {
	core, err := raft.New(raft.Config{ID: "n1"}, raft.Restart{})
	if err != nil {
		log.Fatal(err)
	}
	core.SetFirstMembers(raft.Configuration{Members: []raft.Member{{ID: "n1", Voter: true}}})
	core.Tick(0)
	drive(core)
	fmt.Println(core.Status().Role)
	// Output: leader
}

// Before maintenance, ask the leader whether the group can do without a member.
func ExampleCore_CheckChange() {
	alone := raft.Configuration{Members: []raft.Member{{ID: "n1", Voter: true}}}
	core, err := raft.New(raft.Config{ID: "n1"}, raft.Restart{Base: raft.Base{Configuration: alone}})
	if err != nil {
		log.Fatal(err)
	}
	core.Tick(0)
	drive(core)

	if _, err := core.CheckChange([]raft.MemberChange{{Kind: raft.StopMember, ID: "n1"}}, nil); err != nil {
		log.Fatal(err)
	}
	var now raft.Monotonic
	for done := false; !done; done, err = core.ChangeChecked() {
		now = now.Add(100 * time.Millisecond)
		core.Tick(now)
		drive(core)
	}
	fmt.Println("n1 is needed:", errors.Is(err, raft.ErrNoMajority))
	// Output: n1 is needed: true
}

// A disk was reset to an earlier copy. The replica votes again once the others have told it what it may have lost.
func ExampleCore_QueryAlso() {
	old := raft.Configuration{Members: []raft.Member{{ID: "n1", Voter: true}, {ID: "n2", Voter: true}}}
	core, err := raft.New(raft.Config{ID: "n1"}, raft.Restart{Base: raft.Base{Configuration: old}})
	if err != nil {
		log.Fatal(err)
	}
	core.ForgetVotes()
	core.QueryAlso([]raft.NodeID{"n3"}) // It may have joined after the copy was made.
	core.Tick(0)
	for _, m := range drive(core) {
		fmt.Println("asks", m.To)
	}
	// Output:
	// asks n2
	// asks n3
}
