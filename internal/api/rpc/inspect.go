package rpc

import (
	"cmp"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Process is what a client says about itself. The node can't verify it.
type Process struct {
	Host    string
	PID     uint64
	Program string
	// Account is the user of the operating system.
	Account string
}

// maxProcessBytes bounds each text of a Process.
const maxProcessBytes = 128

// ThisProcess describes the running program.
var ThisProcess = sync.OnceValue(func() Process {
	p := Process{PID: uint64(os.Getpid())}
	p.Host, _ = os.Hostname() // It stays empty if it is unknown.
	if len(os.Args) > 0 {
		p.Program = filepath.Base(os.Args[0])
	}
	p.Account = cmp.Or(os.Getenv("USER"), os.Getenv("LOGNAME"), os.Getenv("USERNAME"))
	if uid := os.Getuid(); p.Account == "" && uid >= 0 {
		p.Account = strconv.Itoa(uid)
	}
	return p.clipped()
})

func (p Process) clipped() Process {
	for _, text := range []*string{&p.Host, &p.Program, &p.Account} {
		if len(*text) > maxProcessBytes {
			*text = strings.Clone((*text)[:maxProcessBytes])
		}
	}
	return p
}

// Process returns what the client has said about itself. It must not be modified.
func (c *Call) Process() *Process { return &c.conn.process }

// Client identifies the sender of requests. Unknown fields are empty.
type Client struct {
	// Port is "client", "etcd", "admin" or "embedded".
	Port    string
	Address string
	// User is the user of the cluster, or the name in the client's certificate.
	User    string
	Process Process
}

// UsageArgs asks for the sizes of the prefixes in one page of the keys that begin with Prefix.
type UsageArgs struct {
	Prefix []byte
	// From is UsageResult.Next of the previous page, empty for the first.
	From     []byte
	Revision uint64
	// Keys are grouped by their first Depth parts after Prefix, each of which ends with Delimiter.
	Delimiter []byte
	Depth     int
	// Limit is how many of the largest prefixes are wanted: by bytes, or with ByKeys by keys.
	Limit  int
	ByKeys bool
}

// UsageResult summarizes a page. Rows are in key order: the first and the last prefix, which may
// continue in other pages, and the largest of those between.
type UsageResult struct {
	Revision    uint64
	Keys, Bytes uint64
	Rows        []UsageRow
	// Next is empty after the last page.
	Next []byte
}

// UsageRow is the size of a prefix, or with IsKey of a key that has fewer parts than the depth.
type UsageRow struct {
	Prefix      []byte
	IsKey       bool
	Keys, Bytes uint64
}

// BusiestArgs asks a node to count the requests to a group for a time.
type BusiestArgs struct{ Duration time.Duration }

// BusiestResult has the reads and writes that a node has counted.
type BusiestResult struct {
	Duration      time.Duration
	Reads, Writes Traffic
}

// Traffic has the most frequent keys and clients of some requests. The count of a key is too low by
// at most KeyError, and that of a client by at most ClientError.
type Traffic struct {
	Requests              uint64
	Keys                  []KeyCount
	Clients               []ClientCount
	KeyError, ClientError uint64
}

// KeyKind is the type of a name in a request.
type KeyKind uint8

// The kinds of names. A range is named by its first key.
const (
	OneKey KeyKind = iota
	KeyRange
	OneStream
)

// KeyCount is how many requests have named a key, range or stream.
type KeyCount struct {
	Name  string
	Kind  KeyKind
	Count uint64
}

// ClientCount is how many requests a client has sent.
type ClientCount struct {
	Client Client
	Count  uint64
}

// LocksArgs lists the locks and elections whose names begin with Prefix. After is LocksResult.Next
// of the previous page. A Limit of 0 selects the largest page.
type LocksArgs struct {
	Prefix, After []byte
	Limit         int
}

// LocksResult is a page of locks. If there are More, Next continues the list.
type LocksResult struct {
	Locks []Lock
	More  bool
	Next  []byte
}

// Lock is a lock or election. Waiters are the first of Total; the very first is the holder.
type Lock struct {
	Name    []byte
	Total   int
	Waiters []Waiter
}

// Waiter is a place in the queue of a lock or election.
type Waiter struct {
	Key []byte
	// Value is the start of the holder's value. It is empty for the others.
	Value        []byte
	Lease, Token uint64
	// Requested is when it joined the queue, and Acquired when it learned that it is the first. Each is
	// zero if it is unknown.
	Requested, Acquired time.Time
	Client              Client
}

// HoldersArgs asks what a node knows about the waiters with some keys.
type HoldersArgs struct{ Keys []LeaseKey }

// HoldersResult has a waiter without key and value for each key. It is zero if the key is not a waiter's.
type HoldersResult struct{ Waiters []Waiter }

// Place is a session's place in the queue of a lock, in a renewal. Its times are ages, so that they
// don't depend on the client's clock. Acquired counts only if Held is set.
type Place struct {
	Token               uint64
	Requested, Acquired time.Duration
	Held                bool
}

// DrainArgs starts or stops draining the node.
type DrainArgs struct{ Drained bool }

// RevisionAtArgs asks for a revision that the store had reached Age ago.
type RevisionAtArgs struct{ Age time.Duration }

// RevisionAtResult has that revision, unless Age is above Known: how far back the node's records go.
type RevisionAtResult struct {
	Revision uint64
	Known    time.Duration
}

func (p *Process) fields(c *codec) {
	c.string(&p.Host)
	number(c, &p.PID)
	c.string(&p.Program)
	c.string(&p.Account)
}

func (x *Client) fields(c *codec) {
	c.string(&x.Port)
	c.string(&x.Address)
	c.string(&x.User)
	c.message(&x.Process)
}

func (a *UsageArgs) fields(c *codec) {
	c.bytes(&a.Prefix)
	c.bytes(&a.From)
	number(c, &a.Revision)
	c.bytes(&a.Delimiter)
	c.int(&a.Depth)
	c.int(&a.Limit)
	c.bool(&a.ByKeys)
}

func (r *UsageResult) fields(c *codec) {
	number(c, &r.Revision)
	number(c, &r.Keys)
	number(c, &r.Bytes)
	list(c, &r.Rows)
	c.bytes(&r.Next)
}

func (r *UsageRow) fields(c *codec) {
	c.bytes(&r.Prefix)
	c.bool(&r.IsKey)
	number(c, &r.Keys)
	number(c, &r.Bytes)
}

func (a *BusiestArgs) fields(c *codec) { c.duration(&a.Duration) }

func (r *BusiestResult) fields(c *codec) {
	c.duration(&r.Duration)
	c.message(&r.Reads)
	c.message(&r.Writes)
}

func (t *Traffic) fields(c *codec) {
	number(c, &t.Requests)
	list(c, &t.Keys)
	list(c, &t.Clients)
	number(c, &t.KeyError)
	number(c, &t.ClientError)
}

func (k *KeyCount) fields(c *codec) {
	c.string(&k.Name)
	number(c, &k.Kind)
	number(c, &k.Count)
}

func (x *ClientCount) fields(c *codec) {
	c.message(&x.Client)
	number(c, &x.Count)
}

func (a *LocksArgs) fields(c *codec) {
	c.bytes(&a.Prefix)
	c.bytes(&a.After)
	c.int(&a.Limit)
}

func (r *LocksResult) fields(c *codec) {
	list(c, &r.Locks)
	c.bool(&r.More)
	c.bytes(&r.Next)
}

func (l *Lock) fields(c *codec) {
	c.bytes(&l.Name)
	c.int(&l.Total)
	list(c, &l.Waiters)
}

func (w *Waiter) fields(c *codec) {
	c.bytes(&w.Key)
	c.bytes(&w.Value)
	number(c, &w.Lease)
	number(c, &w.Token)
	c.time(&w.Requested)
	c.time(&w.Acquired)
	c.message(&w.Client)
}

func (a *HoldersArgs) fields(c *codec)   { list(c, &a.Keys) }
func (r *HoldersResult) fields(c *codec) { list(c, &r.Waiters) }

func (p *Place) fields(c *codec) {
	number(c, &p.Token)
	c.duration(&p.Requested)
	c.duration(&p.Acquired)
	c.bool(&p.Held)
}

func (a *DrainArgs) fields(c *codec)      { c.bool(&a.Drained) }
func (a *RevisionAtArgs) fields(c *codec) { c.duration(&a.Age) }

func (r *RevisionAtResult) fields(c *codec) {
	number(c, &r.Revision)
	c.duration(&r.Known)
}
