// Package lone runs the single-node stores Pebble and bbolt as peers. They show what a disk and an
// engine can do without replication.
package lone
