package model_test

import (
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A transaction reads as the sentence it is.
func Example() {
	key, value := []byte("locks/printer"), []byte("alice")
	txn := model.If(model.Version(key).Equals(0)).
		Then(model.Put(key, value)).
		Else(model.Get(key))
	fmt.Println(txn.Compares[0].Target, txn.Compares[0].Operator, txn.Compares[0].Number)
	fmt.Println(txn.Success[0].Kind, "or", txn.Failure[0].Kind)
	fmt.Println(txn.Validate())
	// Output:
	// version = 0
	// put or get
	// <nil>
}

func ExampleTxn_Validate() {
	key := []byte("k")
	err := model.Do(model.Put(key, nil), model.DeletePrefix([]byte("k"))).Validate()
	fmt.Println(errors.Is(err, model.ErrDuplicateWrite))
	fmt.Println(err)
	// Output:
	// true
	// kv: invalid request: then operations: expected each key to be written once, but operations 1 (put) and 2 (delete range) both write "k"; nothing was done
}

func ExamplePrefixEnd() {
	fmt.Printf("%q\n", model.PrefixEnd([]byte("topics/")))
	// Output: "topics0"
}

// A count detects the deletion that a comparison of mod revisions misses.
func ExampleCount() {
	from, to := []byte("jobs/"), model.PrefixEnd([]byte("jobs/"))
	// A range has returned 3 keys at revision 41.
	unchanged := model.If(model.ModRevision(from).Less(41+1).ForRange(to), model.Count(from, to).Equals(3))
	for _, c := range unchanged.Compares {
		fmt.Println(c.Target, c.Operator, c.Number)
	}
	count := model.Count(from, to)
	fmt.Println(count.NotEquals(0).Operator, count.Less(100).Operator, count.Greater(0).Operator)
	// Output:
	// mod < 42
	// count = 3
	// != < >
}

func ExampleAdd() {
	add := model.Add([]byte("visits"), 2)
	fmt.Println(add.Sum(model.Item{Value: []byte("40")}, true))
	fmt.Println(add.Sum(model.Item{}, false))
	_, err := add.Sum(model.Item{Value: []byte("many")}, true)
	fmt.Println(errors.Is(err, model.ErrBadCounter), err)
	// Output:
	// 42 <nil>
	// 2 <nil>
	// true kv: invalid request: add to "visits": expected a decimal 64-bit integer, found "many"; nothing was done
}

// A wrapper of a DB can inspect operations, here to log those that remove messages.
func ExampleOp() {
	txn := model.Do(model.Append("audit", []byte("cleanup")), model.TrimStream("orders", 100))
	for _, op := range txn.Success {
		switch op.Kind {
		case model.OpTrimStream:
			fmt.Println(op.Stream, "loses the messages before", op.Offset)
		case model.OpDeleteStream:
			fmt.Println(op.Stream, "loses all messages")
		}
	}
	// Output: orders loses the messages before 100
}

// Check a definition without a cluster.
func ExampleNewGroup_Validate() {
	group := model.NewGroup{Name: "events", Log: true, KeepFor: time.Hour, Replicas: 1, Nodes: []string{"n1", "n2"}}
	fmt.Println(group.Validate())
	// Output: kv: invalid request: replicas: expected at least 2, found 1; nothing was done
}

// Choose the seeds for a new node. Host.Cluster and Client.Cluster return a ClusterInfo.
func ExampleClusterInfo() {
	cluster := model.ClusterInfo{Nodes: []model.NodeInfo{
		{ID: "n1", Peer: "host-a:7412", Voter: true},
		{ID: "n2", Peer: "host-b:7412", Voter: true, ReplacedBy: "n3"},
		{ID: "n3", Peer: "host-c:7412"},
	}}
	for _, n := range cluster.Nodes {
		if n.Voter && n.ReplacedBy == "" {
			fmt.Println(n.Peer)
		}
	}
	// Output: host-a:7412
}
