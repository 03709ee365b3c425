package rpc_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// fullPort returns a port without TLS whose only regular connection is taken. The members' names begin with "n".
func fullPort(t *testing.T, surplus int) (*port, *pipes) {
	l := newPipes()
	p := serve(t, l, rpc.ServerOptions{MaxConns: 1, MaxSurplus: surplus,
		IsMember: func(name string) bool { return strings.HasPrefix(name, "n") }})
	p.dial(rpc.ConnOptions{Dial: l.dial})
	return p, l
}

func TestSilentConnectionsKeepNoMemberOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := fullPort(t, 4)
		crowd := func() {
			for range 20 {
				_, err := l.dial(t.Context(), "")
				require.NoError(t, err)
			}
			synctest.Wait()
			require.Equal(t, 5, p.server.Conns())
		}
		crowd()
		member := p.dial(rpc.ConnOptions{Dial: l.dial, Node: "n2"})
		crowd()
		_, err := put(member, "x")
		require.NoError(t, err)
		for _, name := range []string{"", "stranger"} {
			_, err = rpc.Dial(t.Context(), "", rpc.ConnOptions{Dial: l.dial, Node: name})
			require.ErrorContains(t, err, "limit of 1 connections")
		}
	})
}

func TestConnectionsOfMembersAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := fullPort(t, 10)
		var conns []*rpc.Conn
		for _, name := range []string{"n2", "n2", "n2", "n2", "n2", "n3", "n3"} {
			conns = append(conns, p.dial(rpc.ConnOptions{Dial: l.dial, Node: name}))
		}
		synctest.Wait()
		for i, usable := range []bool{false, true, true, true, true, false, true} {
			require.Equal(t, usable, conns[i].Usable(), i)
		}
		_, err := rpc.Dial(t.Context(), "", rpc.ConnOptions{Dial: l.dial, Node: "n4"})
		require.ErrorAs(t, err, new(*rpc.RefusedError))
		require.NoError(t, conns[1].Close())
		synctest.Wait()
		p.dial(rpc.ConnOptions{Dial: l.dial, Node: "n4"})
	})
}

func TestAStatusConnectionToAFullPortIsBriefAndServesNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := fullPort(t, 4)
		c := p.dial(rpc.ConnOptions{Dial: l.dial, OnlyStatus: true})
		_, err := put(c, "x")
		require.Equal(t, rpc.CodeBadRequest, code(err))
		time.Sleep(6 * time.Second)
		require.False(t, c.Usable())
		require.Equal(t, 1, p.server.Conns())
	})
}
