package dui

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
)

// WithTLSConfig returns a client with this configuration for nodes at https://
// addresses. It has its own connections. If the configuration has RootCAs, an address
// without a scheme uses TLS, unless it is on loopback.
//
// If it has a client certificate, such an address uses TLS on loopback, too. If an address then
// begins with http://, each call fails with an *Error of kind BadAddress.
func (c *Client) WithTLSConfig(config *tls.Config) *Client {
	other := *c
	other.connect(insisting(config))
	if config == nil {
		return &other
	}
	if hasCertificate := len(config.Certificates) > 0 || config.GetClientCertificate != nil; hasCertificate || config.RootCAs != nil {
		other.nodes = c.nodes.secured(hasCertificate)
	}
	return &other
}

// insisting returns a configuration that always sends its only certificate. By default, Go sends
// none if the node names other authorities, and the node would then take the client for a stranger.
func insisting(config *tls.Config) *tls.Config {
	if config == nil || len(config.Certificates) != 1 || config.GetClientCertificate != nil {
		return config
	}
	config = config.Clone()
	identity := &config.Certificates[0]
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return identity, nil }
	return config
}

// secured returns the nodes for a client with a CA, or with a certificate of its own.
func (n *nodes) secured(hasCertificate bool) *nodes {
	other := &nodes{given: n.given}
	other.current.Store(n.current.Load())
	for _, given := range n.given {
		if hasCertificate && !strings.Contains(given, "://") {
			given = "https://" + given
		}
		// New has checked the address.
		base, _ := baseURL(given)
		if hasCertificate && strings.HasPrefix(base, "http://") {
			why := "a client certificate needs TLS: use https://, or give no certificate"
			other.unusable = &Error{Kind: BadAddress, Address: given, Why: why, text: fmt.Sprintf("cannot use '%s': %s", given, why)}
		}
		other.bases = append(other.bases, securedURL(given, base))
	}
	return other
}

// securedURL returns the base URL for a client with a CA, whose token must not cross a
// network in clear.
func securedURL(given, base string) string {
	place := strings.TrimPrefix(base, "http://")
	host, _, _ := net.SplitHostPort(place)
	if strings.Contains(given, "://") || net.ParseIP(host).IsLoopback() {
		return base
	}
	return "https://" + place
}

// WithCAFile returns a client that accepts a node only if one of the authorities in
// this PEM file has signed its certificate. It has its own connections. An address
// without a scheme then uses TLS, unless it is on loopback.
func (c *Client) WithCAFile(path string) (*Client, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	config := c.tlsConfig()
	config.RootCAs = x509.NewCertPool()
	if !config.RootCAs.AppendCertsFromPEM(text) {
		return nil, errors.New(path + " has no certificate: it needs a PEM text that begins with BEGIN CERTIFICATE")
	}
	return c.WithTLSConfig(config), nil
}

// WithCertificateFiles returns a client that sends this certificate to nodes that
// accept a certificate instead of a token. Both files are PEM texts. The client has its
// own connections. An address without a scheme then uses TLS, also on loopback. An address
// with http:// is an *Error of kind BadAddress, because the node would never see the certificate.
func (c *Client) WithCertificateFiles(certificate, key string) (*Client, error) {
	identity, err := tls.LoadX509KeyPair(certificate, key)
	if err != nil {
		return nil, err
	}
	config := c.tlsConfig()
	config.Certificates, config.GetClientCertificate = []tls.Certificate{identity}, nil
	other := c.WithTLSConfig(config)
	if other.nodes.unusable != nil {
		return nil, other.nodes.unusable
	}
	return other, nil
}

// tlsConfig returns a copy of the present configuration.
func (c *Client) tlsConfig() *tls.Config {
	if transport, is := c.http.Transport.(*http.Transport); is && transport.TLSClientConfig != nil {
		return transport.TLSClientConfig.Clone()
	}
	return &tls.Config{MinVersion: tls.VersionTLS13}
}

// newHTTP returns an HTTP client that has no connections yet. Its handshakes end with open.
func newHTTP(open context.Context, config *tls.Config) *http.Client {
	dialer := &net.Dialer{Timeout: DefaultTimeout}
	transport := &http.Transport{
		DialContext:         dialer.DialContext,
		DialTLSContext:      (&handshakes{open: open, config: config}).dial,
		MaxIdleConnsPerHost: 256,
		IdleConnTimeout:     idleMax,
		TLSClientConfig:     config,
		// Do not use the proxy of the environment, because it may not reach the nodes.
		Proxy: nil,
	}
	return &http.Client{Transport: transport, CheckRedirect: noRedirect}
}

func noRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// explainTLS returns what is wrong and what to do, if err is an error of TLS. Otherwise
// it returns an empty text.
func explainTLS(err error) string {
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	var remote *net.OpError
	var record tls.RecordHeaderError
	switch {
	case errors.As(err, &unknown):
		return "this client does not know the authority that has signed the node's certificate: give the file with it (WithCAFile)"
	case errors.As(err, &name):
		return name.Error() + ": use a name that the certificate has, or make one for this name"
	case errors.As(err, &invalid):
		return "the node's certificate cannot be used (" + invalid.Error() + ")"
	case strings.Contains(err.Error(), "HTTP response to HTTPS client"),
		errors.As(err, &record) && string(record.RecordHeader[:]) == "HTTP/":
		return "this port has no TLS: use http://"
	case errors.As(err, &remote) && remote.Op == "remote error":
		return "the node refuses the client's certificate (" + remote.Err.Error() +
			"): give one that is valid and that its authority has signed (WithCertificateFiles)"
	}
	return ""
}
