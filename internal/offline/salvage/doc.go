// Package salvage reads as much of a group's state as it can from one stopped replica, and changes nothing.
// It implements instance.Salvage.
package salvage
