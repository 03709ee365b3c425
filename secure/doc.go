// Package secure provides TLS 1.3 for the nodes and clients of a cluster. Certificates come from a
// shared secret, from files, which are reloaded when they change, or from a *tls.Config. For a secret
// alone, set kv.Options.Secret and client.Options.Secret; you don't need this package.
//
//	id, err := secure.Load(secure.Options{Cert: "n1.crt", Key: "n1.key", CA: "ca.crt"})
//	store, err := kv.Open(kv.Options{…, NodeOptions: node.Options{TLS: id}})
//
// A node's certificate contains the node's name; see [Identity.CheckNode]. Connections between
// nodes use mutual TLS. Whether clients need a certificate depends on the kind of listener ([Port])
// and on Options.OpenToClients. Options.AcceptPlain also allows connections without TLS.
package secure
