package dui

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// selfSigned makes the files that a user would make for a first try. It returns a
// function with the path of each file.
func selfSigned(t *testing.T) func(name string) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), "tls")
	made := exec.Command(duiBinary(t), "tls", "self-signed", "--name", "dui.example", "--out", out)
	if text, err := made.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return func(name string) string { return filepath.Join(out, name) }
}

func TestANodeWithTLSIsBelievedByItsAuthorityAndKnowsItsClientByACertificate(t *testing.T) {
	ours, theirs := selfSigned(t), selfSigned(t)
	ann := start(t, fmt.Sprintf("go-tls-%d", os.Getpid()), "ann",
		"--tls-cert", ours("server.pem"), "--tls-key", ours("server.key"),
		"--client-ca", ours("ca.pem"), "--token-file", ours("tokens"))
	_, port, err := net.SplitHostPort(ann.client)
	if err != nil {
		t.Fatal(err)
	}
	stranger, err := New("https://localhost:" + port)
	if err != nil {
		t.Fatal(err)
	}
	ctx := soon(t)
	if _, err := stranger.Self(ctx); kindOf(err) != Untrusted || !strings.Contains(err.Error(), "WithCAFile") {
		t.Fatal(err)
	}
	believing, err := stranger.WithCAFile(ours("ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := believing.Self(ctx); CodeOf(err) != CodeNoToken {
		t.Fatal(err)
	}
	admin, err := believing.WithCertificateFiles(ours("client.pem"), ours("client.key"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := admin.Put(ctx, "k", []byte("v"), nil); err != nil {
		t.Fatal(err)
	}
	admin = must(fromEnv(t, "DUI_ADDR=https://localhost:"+port, "DUI_CA_FILE="+ours("ca.pem"),
		"DUI_CLIENT_CERT="+ours("client.pem"), "DUI_CLIENT_KEY="+ours("client.key")))
	must(admin.Put(ctx, "k", []byte("v"), nil))
	foreign, err := believing.WithCertificateFiles(theirs("client.pem"), theirs("client.key"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := foreign.Self(ctx); err == nil {
		t.Fatal("a certificate of another authority was believed")
	}
	plain, err := New(ann.client)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := plain.Self(ctx); CodeOf(err) != CodeTLSNeeded {
		t.Fatal(err)
	}
	if _, err := stranger.WithCAFile(ours("server.key")); err == nil {
		t.Fatal("a key is no certificate")
	}
}

func TestAPortWithoutTLSIsNamed(t *testing.T) {
	ann := start(t, fmt.Sprintf("go-plain-%d", os.Getpid()), "ann")
	client, err := New("https://" + ann.client)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Self(soon(t)); kindOf(err) != Untrusted || !strings.Contains(err.Error(), "http://") {
		t.Fatal(err)
	}
}

func TestWithACAOnlyLoopbackIsPlainByDefault(t *testing.T) {
	ca := selfSigned(t)("ca.pem")
	for given, base := range map[string]string{
		"a.example:1": "https://a.example:1", "[fd00::7]:1": "https://[fd00::7]:1",
		"http://a.example:1": "http://a.example:1", "https://localhost:1": "https://localhost:1",
		"localhost:1": "http://127.0.0.1:1", "127.0.0.2:1": "http://127.0.0.2:1", "[::1]:1": "http://[::1]:1",
	} {
		first := must(New(given))
		prints(t, base, must(first.WithCAFile(ca)).Address())
		prints(t, must(baseURL(given)), first.WithTLSConfig(nil).Address())
		prints(t, base, must(fromEnv(t, "DUI_ADDR="+given+",b:1", "DUI_CA_FILE="+ca)).Address())
	}
}

func TestACertificateIsSentEvenIfTheNodeNamesAnotherAuthority(t *testing.T) {
	file := selfSigned(t)
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"name":"%d"}`, len(r.TLS.PeerCertificates))
	}))
	node.TLS = &tls.Config{ClientAuth: tls.RequestClientCert, ClientCAs: x509.NewCertPool()}
	node.TLS.ClientCAs.AddCert(&x509.Certificate{Raw: []byte("a"), RawSubject: []byte("another")})
	node.StartTLS()
	defer node.Close()
	client := clientAt(t, node.URL).WithTLSConfig(node.Client().Transport.(*http.Transport).TLSClientConfig)
	client = must(client.WithCertificateFiles(file("client.pem"), file("client.key")))
	prints(t, "1", must(client.Self(soon(t))).Name)
}

func TestAClientCertificateIsUsedOrTheCallFails(t *testing.T) {
	file := selfSigned(t)
	ann := start(t, newCluster(), "ann", "--tls-cert", file("server.pem"), "--tls-key", file("server.key"),
		"--client-ca", file("ca.pem"), "--token-file", file("tokens"))
	with := func(address string) (*Client, error) {
		return fromEnv(t, "DUI_ADDR="+address, "DUI_CA_FILE="+file("ca.pem"),
			"DUI_CLIENT_CERT="+file("client.pem"), "DUI_CLIENT_KEY="+file("client.key"))
	}
	client := must(with("localhost:" + ann.port()))
	prints(t, "https://localhost:"+ann.port(), client.Address())
	must(client.Self(soon(t)))
	reversed := must(must(clientAt(t, ann.client).WithCertificateFiles(file("client.pem"), file("client.key"))).WithCAFile(file("ca.pem")))
	must(reversed.Self(soon(t)))

	_, atOnce := with(ann.client + ",http://" + ann.client)
	_, later := clientAt(t, "http://"+ann.client).WithTLSConfig(client.tlsConfig()).Self(soon(t))
	for _, err := range []error{atOnce, later} {
		prints(t, "true", kindOf(err) == BadAddress)
		contains(t, err.Error(), "a client certificate needs TLS")
	}
}
