package load

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"
)

// ErrUnsupported means that the cluster lacks an operation. The workload is skipped for that
// system, and the report says so.
var ErrUnsupported = errors.New("load: the system has no such operation")

// System is a store that can be measured. Its methods are called from one goroutine.
type System interface {
	// Info describes the system and its configuration. It starts nothing.
	Info() Info
	// Start starts a cluster in an empty directory and blocks until it accepts operations. ctx
	// limits only the start. It fails with ErrUnsupported if the system lacks the shape.
	Start(ctx context.Context, setup Setup) (Cluster, error)
}

// Info describes a system and its configuration, for the reader of a report.
type Info struct {
	// Name identifies the system in flags and reports. It is short, lower case and unique.
	Name string `json:"name"`
	// Family is the store of which this system is a variant, or empty if that is Name. The first
	// system of a run is compared with the best system of another family.
	Family string `json:"family,omitempty"`
	// If Variant is set, a quick run skips the system unless it is named.
	Variant bool `json:"variant,omitempty"`
	// Version is the store's version.
	Version string `json:"version,omitempty"`
	// Flushes briefly describes which disks hold a write when it is acknowledged, such as "a
	// quorum, fdatasync".
	Flushes string `json:"flushes"`
	// Durable is true if every acknowledged write was flushed, on a quorum if there are several
	// nodes. Other systems are shown separately.
	Durable bool `json:"durable"`
	// Counts describes how flushes are counted, such as "calls of fdatasync, in our file layer". It
	// is empty if they are not counted.
	Counts string `json:"counts,omitempty"`
	// Settings lists the non-default settings and the reasons for them, one per line.
	Settings []string `json:"settings,omitempty"`
	// Shapes and Kinds are those that it supports. Groups is true if it supports more than one
	// group (Setup.Groups).
	Shapes []Shape `json:"shapes"`
	Kinds  []Kind  `json:"kinds"`
	Groups bool    `json:"groups,omitempty"`
	// Weaker are those of Kinds in which it promises or does less than LedgerKV, such as a get that
	// never touches the value. Workloads that use them are not measured.
	Weaker []Kind `json:"weaker,omitempty"`
	// Operable is true if its clusters are Operators.
	Operable bool `json:"operable,omitempty"`
	// Delays is true if it supports Setup.Delay.
	Delays bool `json:"delays,omitempty"`
}

// Kin returns Family, or Name if Family is empty.
func (i Info) Kin() string {
	if i.Family != "" {
		return i.Family
	}
	return i.Name
}

// Can reports whether the system supports a shape and all of the kinds of operations.
func (i Info) Can(shape Shape, kinds ...Kind) bool {
	if !slices.Contains(i.Shapes, shape) {
		return false
	}
	for _, k := range kinds {
		if !slices.Contains(i.Kinds, k) {
			return false
		}
	}
	return true
}

// Setup is the configuration with which a cluster is started.
type Setup struct {
	Shape Shape `json:"shape"`
	// Dir is an empty directory on the device that is measured. The cluster keeps all its data below
	// it.
	Dir string `json:"dir"`
	// Groups is how many groups (shards) share the work, at least 1.
	Groups int `json:"groups"`
	// Log is true if the workload appends to and reads logs; otherwise it puts and gets keys. A
	// system may need different groups for the two.
	Log bool `json:"log,omitempty"`
	// Lease is true if the workload reads with GetLease.
	Lease bool `json:"lease,omitempty"`
	// Clients is how many clients, each with its own connection, the callers of a remote shape
	// share. The default is 4, as a typical program has few.
	Clients int `json:"clients,omitempty"`
	// SmallLog keeps so little log, and takes snapshots so often, that a replica that has missed a
	// few megabytes needs a snapshot.
	SmallLog bool `json:"small_log,omitempty"`
	// Archive makes the cluster back itself up continuously, below Dir.
	Archive bool `json:"archive,omitempty"`
	// History is how long old versions are kept; 0 selects the system's default.
	History time.Duration `json:"history_ns,omitempty"`
	// CacheBytes is the size of the storage engine's caches; 0 selects the system's default.
	CacheBytes int64 `json:"cache_bytes,omitempty"`
	// Delay is added to every round trip between two nodes. Clients are not delayed.
	Delay time.Duration `json:"delay_ns,omitempty"`
	// Partitions prepares the cluster for the fault Partition. It needs Info.Delays.
	Partitions bool `json:"partitions,omitempty"`
}

// RemoteClients is how many clients the callers of a remote shape share.
func (s Setup) RemoteClients() int {
	const few = 4
	return cmp.Or(s.Clients, few)
}

// Shape is a deployment: the number of nodes, the processes that they run in, and how callers reach
// them.
type Shape string

// The shapes. Unless the name contains "processes", the nodes run in the measuring process, whose
// CPU time and memory then include both the nodes and the callers.
const (
	// ThreeNodes are three nodes in this process, connected by TCP over loopback, called as a library.
	ThreeNodes Shape = "three-nodes"
	// ThreeNodesRemote are the same, called over TCP by a client.
	ThreeNodesRemote Shape = "three-nodes-remote"
	// ThreeProcesses are three nodes in three processes: the leader is in this one and called as a
	// library.
	ThreeProcesses Shape = "three-processes"
	// ThreeProcessesRemote are three nodes in three processes of their own, called over TCP by a
	// client in this one.
	ThreeProcessesRemote Shape = "three-processes-remote"
	// ThreeNodesRemoteTLS and ThreeProcessesRemoteTLS add TLS, for clients and between nodes.
	ThreeNodesRemoteTLS     Shape = ThreeNodesRemote + tlsSuffix
	ThreeProcessesRemoteTLS Shape = ThreeProcessesRemote + tlsSuffix
	// OneNode is one node in this process, called as a library; OneNodeRemote is called over TCP.
	OneNode       Shape = "one-node"
	OneNodeRemote Shape = "one-node-remote"
	// Running is an existing cluster on any machines. Only the caller's process is measured.
	Running Shape = "running"
)

// Shapes lists all shapes, in the order of reports.
var Shapes = []Shape{
	ThreeNodes, ThreeNodesRemote, ThreeNodesRemoteTLS, ThreeProcesses, ThreeProcessesRemote,
	ThreeProcessesRemoteTLS, OneNode, OneNodeRemote, Running,
}

const tlsSuffix = "-tls"

// Plain returns the shape without TLS, and whether s has TLS.
func (s Shape) Plain() (plain Shape, secured bool) {
	text, secured := strings.CutSuffix(string(s), tlsSuffix)
	return Shape(text), secured
}

// Title returns a readable description of the shape.
func (s Shape) Title() string {
	if plain, secured := s.Plain(); secured {
		return plain.Title() + " with TLS"
	}
	switch s {
	case ThreeNodes:
		return "three nodes in one process, embedded"
	case ThreeNodesRemote:
		return "three nodes in one process, remote client"
	case ThreeProcesses:
		return "three processes, embedded in the leader"
	case ThreeProcessesRemote:
		return "three processes, remote client"
	case OneNode:
		return "one node, embedded"
	case OneNodeRemote:
		return "one node, remote client"
	case Running:
		return "a running cluster"
	}
	return string(s)
}

// Kind is the type of an operation.
type Kind string

// The kinds of operations. The brackets list the fields of Op that each uses, besides Worker and Group.
const (
	// Put sets a key durably. [Key, Value]
	Put Kind = "put"
	// Get reads a key linearizably. A missing key is not an error. [Key]
	Get Kind = "get"
	// GetLease reads a key linearizably as long as clocks run at about the same speed. [Key]
	GetLease Kind = "get-lease"
	// GetLocal reads a key from any replica, so the result may be stale. [Key]
	GetLocal Kind = "get-local"
	// Range reads the first Limit keys and values from Key on, linearizably. [Key, Limit]
	Range Kind = "range"
	// Count counts the keys with the prefix Key, linearizably. [Key]
	Count Kind = "count"
	// DeletePrefix deletes the keys with the prefix Key. [Key]
	DeletePrefix Kind = "delete-prefix"
	// Txn sets all Keys to Value in one atomic step. [Keys, Value]
	Txn Kind = "txn"
	// ReadModifyWrite is a Get and then a Put of the same key. No system implements it: Run does it in
	// two calls. [Key, Value]
	ReadModifyWrite Kind = "read-modify-write"
	// RowPut puts a struct that contains Value into a typed table. [Key, Value]
	RowPut Kind = "row-put"
	// IndexedPut is RowPut for a table with an index, whose entry changes with Value. [Key, Value]
	IndexedPut Kind = "indexed-put"
	// HandlePut is Put through the Host.DB of the leader's node. [Key, Value]
	HandlePut Kind = "handle-put"
	// RowGet reads a RowPut's row through the table. RowGetRaw reads only its bytes, and RowGetDecode
	// then decodes them itself. [Key]
	RowGet       Kind = "row-get"
	RowGetRaw    Kind = "row-get-raw"
	RowGetDecode Kind = "row-get-decode"
	// Append appends Value to a log durably. [Value]
	Append Kind = "append"
	// AppendLeader is like Append, but completes as soon as the leader has flushed the entry. [Value]
	AppendLeader Kind = "append-leader"
	// LogRead reads up to Limit bytes of entry bodies in order, starting at entry number Index,
	// with whatever verification the system does. Entries are numbered from 0, and Done.Items
	// counts them. [Index, Limit]
	LogRead Kind = "log-read"
	// LogGet reads the entry with number Index. [Index]
	LogGet Kind = "log-get"
	// Tail appends Value durably and waits until a reader that tails the log has received it. The
	// reader is on a follower if there is one. [Value]
	Tail Kind = "tail"
)

// Op is an operation.
type Op struct {
	Kind Kind
	// Worker is the number of the caller, from 0; a caller does one operation at a time. A system
	// may use it to choose a connection.
	Worker int
	// Group is the number of the target group, from 0.
	Group int
	Key   []byte
	Keys  [][]byte
	Value []byte
	Index uint64
	Limit int
	// Stream is the name of a stream.
	Stream string
	// Lease is the lease to which the keys of a Put or Txn are attached, or 0 for none.
	Lease Lease
	// Buffer is the caller's memory for reads. A system may use it, and replace it with a larger one.
	Buffer []byte
}

// Done is the result of an operation.
type Done struct {
	// Items is the number of keys or entries, Bytes that of their values and bodies.
	Items int
	Bytes int
}

// Cluster is a running store.
type Cluster interface {
	// Do performs an operation, and blocks until it is complete as its Kind defines, or ctx is
	// done. It is called concurrently, and must not retain op. An error counts as a failed
	// operation; ErrUnsupported ends the workload.
	Do(ctx context.Context, op *Op) (Done, error)
	// Close stops the cluster and waits for it.
	Close() error
}

// FlushCounter is a Cluster that counts its flushes: calls of fsync, fdatasync and the like, over
// all its nodes, since it was started.
type FlushCounter interface {
	// Flushes may be called from any goroutine.
	Flushes() uint64
}

// Processes is a Cluster that runs additional processes, whose CPU time, writes and memory are
// counted too.
type Processes interface {
	// PIDs returns the IDs of the running processes. It may be called from any goroutine.
	PIDs() []int
}

// Fault is a failure that can be injected into a node.
type Fault string

// The faults.
const (
	// Kill ends the node's process at once, like kill -9: its connections break.
	Kill Fault = "kill"
	// Freeze suspends the node's process, like kill -STOP: its connections stay open.
	Freeze Fault = "freeze"
	// Partition holds back all data between the node and the other nodes. It needs Setup.Partitions.
	Partition Fault = "partition"
	// StallDisk makes every flush and write of the node wait.
	StallDisk Fault = "stall-disk"
)

// Operator is a Cluster whose nodes can be stopped, started and made to fail individually. Nodes
// are numbered from 0. Its methods are called from one goroutine, concurrently with Do.
type Operator interface {
	// Leader returns the current leader of group 0, as far as the cluster knows.
	Leader(ctx context.Context) (int, error)
	// Stop closes a node cleanly and waits for it.
	Stop(ctx context.Context, node int) error
	// Start reopens a stopped or killed node on its old directory, and blocks until it has
	// recovered from its own disk. In a single-node cluster it also waits until the node serves
	// requests.
	Start(ctx context.Context, node int) error
	// CaughtUp blocks until a node has applied everything that was committed when it was called.
	CaughtUp(ctx context.Context, node int) error
	// Break injects a fault into a node. Mend ends the fault; after Kill it is the same as Start.
	// Break fails with ErrUnsupported if the fault is impossible, such as Kill for a node that
	// shares its process.
	Break(ctx context.Context, node int, fault Fault) error
	Mend(ctx context.Context, node int) error
}
