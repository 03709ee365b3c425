// Package web holds the parts that all pages of the admin port share: the frame with its style and
// navigation, the security headers, and the formatting of numbers.
//
// It also tells the requests that a page of another site makes a browser send from those of a node's own clients
// ([FromOtherSite], [Hosts]). The console and the etcd port refuse them. [CertifiedUser] identifies a client by its
// certificate.
package web
