package console

import (
	"net/http"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/web"
)

// clusterPage is the one page outside /console/ that has the console's sign-in.
const clusterPage = "/"

// Handler serves all paths under /console/, and shares its sign-in with the cluster page.
type Handler struct {
	http.Handler
	c *console
}

// Session returns the credentials of a request's session. They may have been revoked.
func (h Handler) Session(r *http.Request) (_ rpc.Credentials, found bool) {
	return h.c.sessions.find(r)
}

// ClusterFrame returns the frame of the cluster page, which names the viewer as the other pages do.
func (h Handler) ClusterFrame(r *http.Request) web.Frame {
	frame := web.NewFrame("cluster", h.c.Data)
	frame.User, frame.SignOut = h.c.viewer(r)
	return frame
}

// OfferSignIn answers a request for the cluster page with the sign-in form. If the viewer could not
// sign in, it sends nothing and returns false.
func (h Handler) OfferSignIn(w http.ResponseWriter, r *http.Request) bool {
	c := h.c
	if r.URL.Path != clusterPage || !c.authEnabled() || c.lacksCertificate(r) {
		return false
	}
	c.budgeted(func(w http.ResponseWriter, r *http.Request) {
		v := &visit{c: c, ctx: r.Context(), Frame: web.NewFrame("cluster", c.Data)}
		v.SetHeaders(w.Header())
		v.askToSignIn(w, signInForm{Next: r.URL.RequestURI()})
	})(w, r)
	return true
}

// budgeted gives the requests for a page a hold in the memory budget.
func (c *console) budgeted(page http.HandlerFunc) http.HandlerFunc {
	held := c.Service.Budget.HTTP(1, page)
	return func(w http.ResponseWriter, r *http.Request) {
		if budget.From(r.Context()) == nil { // a program serves the pages on a port of its own
			held.ServeHTTP(w, r)
		} else {
			page(w, r)
		}
	}
}

// home is where a viewer goes who has asked for no page.
func (c *console) home() string {
	if c.Data {
		return firstPage
	}
	return clusterPage
}
