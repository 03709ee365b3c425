// Package fsm replicates your own state machine. Implement the three methods of [Machine]:
//
//	type Counter struct{ N int64 }
//
//	func (c *Counter) Apply(e fsm.Entry) ([]byte, error) {
//		c.N++
//		return strconv.AppendInt(nil, c.N, 10), nil
//	}
//	func (c *Counter) Snapshot(w io.Writer) error { return json.NewEncoder(w).Encode(c) }
//	func (c *Counter) Restore(r io.Reader) error  { return json.NewDecoder(r).Decode(c) }
//
// On every node, open a Raft group that runs the machine. You can then use the machine on any node:
//
//	group := kv.MachineGroup(2, "counter", fsm.Factory(func() *Counter { return new(Counter) }))
//	store, err := kv.Open(kv.Options{Dir: dir, Groups: []kv.GroupOptions{group}})
//	counter, err := fsm.Attach[*Counter](store.Host().Group("counter"))
//	result, err := counter.Propose(ctx, nil)
//	err = counter.Read(ctx, func(c *Counter) error { fmt.Println(c.N); return nil })
//
// The state lives in memory. After a restart, a new machine is restored from the last snapshot and
// receives the entries after that snapshot. The machine needs no locks of its own.
//
// An error or a panic in a method of the machine stops the group's replica on that node. To refuse
// an entry without stopping the replica, return [ErrRejected] from Apply. For a guide, see
// docs/guides/state-machines.md.
//
// To run a machine without package kv, put the result of [Factory] in node.GroupOptions.
package fsm
