// Package handover moves a node's duties to other nodes before it stops or is maintained: its votes ([Leave]), the
// leadership of its groups ([Leadership], [Drain]), and the writes in flight ([FinishWrites]).
//
// It has no state. It only saves the others an election or a repair: the cluster stays safe if a node stops without any
// of it. So most failures are logged, and only those that an operator must act on are returned.
package handover
