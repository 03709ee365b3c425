package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Querier is a Transport that can query a node by address, without knowing the node's ID. A node
// needs a Querier to join a cluster through seeds, which are addresses of existing members. All
// transports in this package implement Querier.
type Querier interface {
	// Query sends one query to the node at an address, and blocks until the response arrives, the
	// connection fails or ctx is done. Over TCP, the query and the response are each limited to 1
	// MiB. The nodes check that they belong to the same cluster and, over TLS, verify each other's
	// certificate. A query does not make the two nodes peers. Call Query only after Start has
	// returned.
	Query(ctx context.Context, address string, query []byte) ([]byte, error)
}

// responder is a Handler that answers the queries that a [Querier] sends.
type responder interface {
	// Respond returns the answer to a query. mayJoin is true if the querying node's certificate
	// permits that node to join the cluster (secure.MayJoin). Respond may be called concurrently.
	Respond(from Hello, mayJoin bool, query []byte) []byte
}

// classQuery is the class in the hello of a connection that carries one query.
const classQuery Class = 4

// maxQueryBytes bounds a query and its answer.
const maxQueryBytes = 1 << 20

// queryLimits bound the frames of a query's connection, once the hellos are checked.
var queryLimits = wire.Limits{MaxHead: maxQueryBytes, MaxBody: 1}

var errNoQueries = errors.New("this node takes no requests to join")

func (h *Hello) isQuery() bool { return h.To == raft.None && h.Class == classQuery }

// Query implements Querier.
func (t *TCP) Query(ctx context.Context, address string, query []byte) ([]byte, error) {
	conn, err := t.opts.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	defer wire.Close(conn)
	defer context.AfterFunc(ctx, func() { _ = wire.Close(conn) })()
	answer, err := t.query(conn, query)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("transport: no answer in time: %w", ctx.Err())
	}
	return answer, err
}

func (t *TCP) query(conn net.Conn, query []byte) ([]byte, error) {
	reader := wire.NewReader(conn, queryLimits)
	deadline := time.Now().Add(t.opts.HandshakeTimeout)
	if _, err := t.openQuery(conn, reader, withHosts(greeting(t.hello, t.handler), conn)); err != nil {
		return nil, err
	}
	if err := writeFrame(conn, kindQuery, query, deadline); err != nil {
		return nil, err
	}
	return readFrame(reader, kindQuery)
}

// openQuery does the handshake of a query's connection, and returns the other node's hello.
func (t *TCP) openQuery(conn net.Conn, reader *wire.Reader, mine Hello) (Hello, error) {
	mine.Class = classQuery
	if err := writeFrame(conn, kindHello, appendHello(nil, mine), time.Now().Add(t.opts.HandshakeTimeout)); err != nil {
		return Hello{}, err
	}
	head, err := readFrame(reader, kindWelcome)
	if err != nil {
		return Hello{}, err
	}
	theirs, err := decodeHello(head)
	if err != nil {
		return Hello{}, err
	}
	return theirs, t.checkQuery(conn, theirs)
}

// readFrame returns the head of the next frame of a query's connection, which must be of a kind.
func readFrame(reader *wire.Reader, kind uint8) ([]byte, error) {
	f, err := reader.Next()
	switch {
	case err != nil:
		return nil, fmt.Errorf("transport: the connection broke: %w", err)
	case f.Kind == kindRefuse:
		return nil, fmt.Errorf("transport: it refused us: %s", readReason(f.Head))
	case f.Kind != kind:
		return nil, &wire.FrameError{Part: wire.PartKind, Offset: reader.Offset(),
			Expected: uint64(kind), Found: uint64(f.Kind)}
	}
	return f.Head, nil
}

// checkQuery checks the other side of a query's connection.
func (t *TCP) checkQuery(conn net.Conn, theirs Hello) error {
	if err := checkCluster(t.hello, theirs); err != nil || t.opts.TLS == nil {
		return err
	}
	return t.opts.TLS.CheckNode(conn, string(theirs.Node.Name()), t.hello.ClusterName)
}

// respond serves a query's connection after its hello, within the deadline of the handshake.
func (t *TCP) respond(conn net.Conn, reader *wire.Reader, mine, theirs Hello) error {
	responder, ok := t.handler.(responder)
	err := t.checkQuery(conn, theirs)
	if err == nil && !ok {
		err = errNoQueries
	}
	if err != nil {
		return refuse(conn, theirs.Node, err, t.opts.HandshakeTimeout)
	}
	welcome, deadline := t.hello, time.Now().Add(t.opts.HandshakeTimeout)
	welcome.To, welcome.Class = theirs.Node, classQuery
	welcome.Directory, welcome.Process = mine.Directory, mine.Process // for callBack
	if err := writeFrame(conn, kindWelcome, appendHello(nil, welcome), deadline); err != nil {
		return err
	}
	reader.SetLimits(queryLimits)
	query, err := readFrame(reader, kindQuery)
	if err != nil {
		return err
	}
	answer := responder.Respond(t.locate(theirs, conn), secure.MayJoin(conn), query)
	return writeFrame(conn, kindQuery, answer, deadline)
}

// Respond implements responder.
func (h lossyHandler) Respond(from Hello, mayJoin bool, query []byte) []byte {
	if responder, ok := h.Handler.(responder); ok {
		return responder.Respond(from, mayJoin, query)
	}
	return nil
}
