package overview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxPause is the longest pause between polls of a node that hangs. Each attempt leaves a
// connection in the accept queue of its port.
const maxPause = 8 * time.Second

// errPaused means that a node was not polled, because it hangs.
var errPaused = errors.New("paused")

// nodeConn is a connection to a node's client port, which is reused between polls. It belongs to one
// goroutine at a time.
type nodeConn struct {
	conn *rpc.Conn
	// pause is the backoff after a poll that timed out. It lasts until resume.
	pause  time.Duration
	resume time.Time
	// silent is set if the node sent no peer messages in the previous round.
	silent bool
}

func (l *nodeConn) close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

// poll requests a node's status.
func (l *nodeConn) poll(ctx context.Context, m *Member, opts *Options) (model.NodeStatus, error) {
	cameBack := l.silent && m.heard() // A pause would keep it listed as a problem.
	l.silent = !m.heard()
	if time.Now().Before(l.resume) && !cameBack {
		return model.NodeStatus{}, errPaused
	}
	l.resume = time.Time{}
	s, err := l.request(ctx, m, opts)
	if err == nil {
		l.pause = 0
		return s, nil
	}
	l.close()
	if ctx.Err() != nil {
		l.pause = min(maxPause, cmp.Or(2*l.pause, interval))
		l.resume = time.Now().Add(l.pause)
		err = errNoResponse
	}
	return model.NodeStatus{}, err
}

// errNoResponse means that a node did not respond in time. It may have accepted the connection.
var errNoResponse = fmt.Errorf("no answer within %v", pollTimeout)

func (l *nodeConn) request(ctx context.Context, m *Member, opts *Options) (model.NodeStatus, error) {
	if l.conn != nil && (!l.conn.Usable() || l.conn.Address() != m.Client) {
		l.close()
	}
	if l.conn == nil {
		connect := rpc.ConnOptions{Cluster: opts.Cluster, Agent: "cluster page of " + opts.Node, Dial: opts.Dial}
		connect.OnlyStatus = true
		if opts.Pass != nil {
			connect.Token = opts.Pass(m.ID)
			connect.PlainToken = true // The pass has arrived over the same network.
		}
		if opts.TLS != nil {
			connect.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				return dialNode(ctx, address, m.ID, opts)
			}
		}
		conn, err := rpc.Dial(ctx, m.Client, connect)
		if err != nil {
			return model.NodeStatus{}, err
		}
		l.conn = conn
	}
	var s rpc.NodeStatus
	if err := l.conn.Call(ctx, "", rpc.VerbStatus, &rpc.Empty{}, &s); err != nil {
		return model.NodeStatus{}, err
	}
	if s.ID != m.ID {
		return model.NodeStatus{}, fmt.Errorf("expected %s at %s, found %s: the nodes' configurations differ",
			m.ID, m.Client, s.ID)
	}
	return model.NodeStatus(s), nil
}

// dialNode connects to a node with TLS. Its certificate has to name the node, as another one, or a
// client of the cluster, could have taken the address.
func dialNode(ctx context.Context, address, node string, opts *Options) (net.Conn, error) {
	conn, err := opts.TLS.DialPeer(ctx, address)
	if err != nil {
		return nil, err
	}
	if err := opts.TLS.CheckNode(conn, node, opts.Cluster); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}
