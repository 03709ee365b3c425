package console

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/serve/web"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
)

// maxFormBytes is enough for a password and the address of a page with the longest keys.
const maxFormBytes = 128 << 10

// checkSite refuses cross-site requests, except for following a link.
func checkSite(r *http.Request) error {
	if web.FromOtherSite(r) {
		return rights.Denied("the console does not serve requests from other sites")
	}
	return nil
}

func (c *console) authEnabled() bool {
	state := c.Service.AccessState()
	return state != nil && state.AuthEnabled()
}

const noCertificate = "the console needs a client certificate, as the client port does without tls.open_to_clients"

func (c *console) lacksCertificate(r *http.Request) bool {
	return c.NeedsCertificate && c.Identify == nil && (r.TLS == nil || len(r.TLS.VerifiedChains) == 0)
}

// signInForm is the Body of the page "signin".
type signInForm struct{ Next, User, Problem string }

// admit identifies the viewer. If it returns false, it has sent a response. The service decides
// what the viewer may see.
func (v *visit) admit(w http.ResponseWriter, r *http.Request) bool {
	v.caller = service.Caller{Port: monitor.Admin, Address: r.RemoteAddr}
	refuse := func(status int, reason string) bool {
		v.c.Service.Monitor().Refused(monitor.Admin)
		v.c.Service.Warn(v.caller, service.Denied, "console", reason)
		v.problem(w, status, "Permission denied", reason)
		return false
	}
	if v.c.Identify != nil {
		user, err := v.c.Identify(r.WithContext(budget.Without(r.Context())))
		if err != nil {
			return refuse(http.StatusUnauthorized, err.Error())
		}
		v.User, v.caller.Who.Name = user, user
		return true
	}
	who, inSession := v.c.credentials(r)
	switch {
	case v.c.lacksCertificate(r):
		return refuse(http.StatusUnauthorized, noCertificate)
	case v.c.authEnabled():
		user, err := v.c.Service.Identify(who)
		if err != nil {
			form := signInForm{Next: r.URL.RequestURI()}
			if who != (rpc.Credentials{}) {
				form.Problem = err.Error()
				v.c.Service.Warn(v.caller, service.Denied, "console", form.Problem)
			}
			v.askToSignIn(w, form)
			return false
		}
		v.User, v.SignOut = user, inSession
	case v.c.Service.HadUsers():
		v.fail(w, rights.Unknown())
		return false
	case v.c.NeedsIdentity && who.Name == "":
		return refuse(http.StatusUnauthorized, "this cluster has no users, so the console needs a client certificate")
	case !v.c.Hosts.Match(r):
		return refuse(http.StatusForbidden, "this cluster has no users, so the console is served only under an "+
			"IP address, localhost or the host name in the node's settings")
	default:
		v.User = who.Name
	}
	v.caller.Who = who
	return true
}

// viewer returns the viewer's name for a page that does not call admit, and whether there is a session to end.
func (c *console) viewer(r *http.Request) (user string, signOut bool) {
	var err error
	switch {
	case c.lacksCertificate(r): // The name would confirm a token that admit does not check.
	case c.Identify != nil:
		user, err = c.Identify(r.WithContext(budget.Without(r.Context())))
	case c.authEnabled():
		var who rpc.Credentials
		who, signOut = c.credentials(r)
		user, err = c.Service.Identify(who)
	}
	if err != nil {
		return "", false
	}
	return user, signOut
}

// credentials returns those of a request's token, or else of its session, or else of its certificate.
func (c *console) credentials(r *http.Request) (who rpc.Credentials, inSession bool) {
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		who.Name = r.TLS.VerifiedChains[0][0].Subject.CommonName
	}
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return who.WithToken(strings.TrimSpace(token)), false
	}
	session, inSession := c.sessions.find(r)
	if inSession {
		who.Token, who.Login = session.Token, session.Login
	}
	return who, inSession
}

func (v *visit) askToSignIn(w http.ResponseWriter, form signInForm) {
	w.Header().Set("WWW-Authenticate", "Bearer")
	v.Title, v.Body = "Sign in", form
	v.render(w, http.StatusUnauthorized, "signin")
}

// signIn starts a session for a user's password, or for a token.
func (v *visit) signIn(w http.ResponseWriter, r *http.Request) {
	v.caller = service.Caller{Port: monitor.Admin, Address: r.RemoteAddr}
	if v.c.lacksCertificate(r) {
		v.problem(w, http.StatusUnauthorized, "Permission denied", noCertificate)
		return
	}
	if _, err := budget.Body(w, r, maxFormBytes, 2, pageTimeout); errcode.Of(err) == rpc.CodeBusy {
		v.fail(w, err)
		return
	} else if err != nil && !errors.Is(err, http.ErrNotSupported) { // a program's writer may have no deadlines
		v.fail(w, rpc.BadRequest("form", "%v", err))
		return
	}
	form := signInForm{Next: r.PostFormValue("next"), User: r.PostFormValue("user")}
	if page, _, _ := strings.Cut(form.Next, "?"); !isPage(page) {
		form.Next = v.c.home()
	}
	if !v.c.authEnabled() || v.c.Identify != nil {
		http.Redirect(w, r, form.Next, http.StatusSeeOther)
		return
	}
	who, user, err := v.login(form.User, r.PostFormValue("secret"))
	switch {
	case errcode.Of(err) == rpc.CodeDenied:
		form.Problem = "The user, password or token is not valid." // the log has the exact reason
		v.askToSignIn(w, form)
	case err != nil: // Its text may name a store, and the viewer is still unknown.
		v.c.Service.Warn(v.caller, "a sign-in failed", "console", err.Error())
		status, title := statusOf(errcode.Of(err))
		v.problem(w, status, title, "This node can't sign you in now. Its log has the reason.")
	default:
		v.c.sessions.start(w, r, user, who)
		w.Header().Set("Location", form.Next)
		w.WriteHeader(http.StatusSeeOther)
	}
}

func isPage(path string) bool {
	name, ok := strings.CutPrefix(path, "/console/")
	_, exists := pages[name]
	return path == clusterPage || (ok && exists)
}

// login checks a user's password or token. Without a name, secret must be a token.
func (v *visit) login(name, secret string) (who rpc.Credentials, user string, err error) {
	svc, token := v.c.Service, strings.TrimSpace(secret)
	if name != "" {
		r := service.Request{Caller: v.caller, Op: service.OpLogin, Group: svc.Users().Name}
		token, err = service.Do(v.ctx, svc, &r, func(ctx context.Context, g service.Group) (string, error) {
			return svc.Login(ctx, &r, g, name, secret)
		})
		if err != nil {
			return who, "", err
		}
	}
	r := service.Request{Caller: v.caller, Op: service.OpStatus}
	r.Who = r.Who.WithToken(token)
	user, err = service.Do(v.ctx, svc, &r, func(context.Context, service.Group) (string, error) {
		return r.User(), nil
	})
	return r.Who, user, err
}
