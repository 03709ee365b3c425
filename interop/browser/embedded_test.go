package browser

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	kvserver "github.com/ledgerkv/ledgerkv/kv/server"
)

// embed opens a store in this process, and returns it with the address of its admin port.
func embed(t *testing.T, ports kvserver.PortOptions) (*kv.Store, string) {
	ports.Client, ports.Admin = "127.0.0.1:0", "127.0.0.1:0"
	store, err := kv.Open(kv.Options{
		Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), Frontends: []kv.Frontend{kvserver.Frontend(ports)},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	_, err = store.Txn(t.Context(), model.Do(put("orders/1", "tea"), put("salaries/1", "secret")))
	require.NoError(t, err)
	return store, "http://" + store.Host().Addr("admin") + "/"
}

func TestTheAdminPortOfAnEmbeddedService(t *testing.T) {
	_, admin := embed(t, kvserver.PortOptions{Tables: func(context.Context) []kvserver.Table {
		return []kvserver.Table{{
			Title: "Warehouses", Columns: []string{"Name", "Country", "Pallets", "Deliveries", "Returns"},
			Rows: [][]any{{"Rotterdam", "Netherlands", 1_234_567, 7_654_321, 1_111_111}},
		}}
	}})
	b := open(t, admin, true)
	b.await(".verdict", "the node is ready")
	b.await("main", "Warehouses", "Rotterdam")
	b.requireFitsAPhone()
	b.shoot("embedded")
	require.Equal(t, "LedgerKV Cluster", b.text("#top a"))
	b.requireNoFaults()
	run(b, chromedp.Navigate(admin+"console/keys"))
	b.await("body", "the data pages are disabled")
}

func TestAnEmbeddedServiceIdentifiesItsViewers(t *testing.T) {
	store, admin := embed(t, kvserver.PortOptions{
		AdminAccess: kvserver.AdminAccess{Data: kvserver.AccessIdentity, Status: kvserver.AccessIdentity},
		Identify: func(r *http.Request) (string, error) {
			cookie, err := r.Cookie("viewer")
			if err != nil {
				return "", errors.New("sign in at the <b>portal</b>")
			}
			return cookie.Value, nil
		},
	})
	portal := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "viewer", Value: r.FormValue("user")}) // for all ports of the host
		http.Redirect(w, r, admin, http.StatusSeeOther)
	}))
	t.Cleanup(portal.Close)

	b := open(t, admin, true)
	b.await("body", "sign in at the <b>portal</b>")
	run(b, chromedp.Navigate(admin+"console/keys"))
	b.await(".empty", "sign in at the <b>portal</b>")
	b.forgiveStatus(http.StatusUnauthorized)
	b.forgiveStatus(http.StatusNotFound) // A refusal in plain text has no icon.

	run(b, chromedp.Navigate(portal.URL+"?user=alice"))
	b.await(".verdict", "the node is ready")
	require.Equal(t, "alice", b.text(".viewer"), "the console has no session to end")
	b.follow("#top a", "Keys")
	b.await("#keys", "orders/", "salaries/")
	require.Equal(t, "alice", b.text(".viewer"))

	orders := access.Rule{Rights: access.Read, From: []byte("orders/"), To: model.PrefixEnd([]byte("orders/"))}
	_, err := store.ChangeAccess(t.Context(), 0, access.SetRole(access.Role{Name: "clerk", Rules: []access.Rule{orders}}),
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetToken(access.Token{User: "root", Hash: access.HashToken(rootToken)}),
		access.SetUser(access.User{Name: "alice", Roles: []string{"clerk"}}))
	require.NoError(t, err)
	b.follow("#top a", "Keys")
	b.await("#keys", "orders/")
	require.NotContains(t, b.text("main"), "salaries")
	b.requireNoFaults()

	run(b, chromedp.Navigate(portal.URL+"?user=bob"))
	run(b, chromedp.Navigate(admin+"console/keys"))
	b.await(".empty", "Permission denied")
}
