// Tie: the connection by which a lease ends with its process.
//
// The client upgrades a connection of its own, and writes one byte to arm it. Before it closes that
// connection for any reason, it writes a goodbye. So if a node sees the connection end in order and
// without a goodbye, the kernel has closed it for a dead process, and the node revokes the lease.

package dui

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// Each tie needs a file descriptor.
	tiesMax = 128
	// Each tie has a handshake of its own, so few begin at a time.
	tyingMax = 4
	// The caller waits this long for the first attempt.
	tieSettleMax = time.Second
	// A node sends nothing on a tie, so only TCP's probes show that it has vanished.
	tieKeepAlive = 5 * time.Second
	// The pause after a refusal that will not pass soon.
	tieRefusedPause = time.Minute
	// The limit for a node's answer.
	tieAnswerBytesMax = 1 << 20

	tieArm, tieGoodbye = "+", "-"
)

// A tunnel has 127.0.0.1 at both ends, where equal ports could hide it. So nodes refuse that source.
var tieLoopbackSource = net.IPv4(127, 100, 117, 105)

// tying says which leases a client ties.
type tying int

const (
	// Those of Lead and Once.
	tieWork tying = iota
	tieAll
	tieNone
)

// WithTiedLeases returns a client that ties all leases that it keeps, or none. By default, a client
// ties only those of Lead and Once. The two clients share their connections.
//
// If the process ends, even by kill -9, a node revokes its tied leases at once, so the next holder
// does not wait for the time to live. Do not tie a lock whose work can outlive the process, as a
// child process can.
//
// A tie needs a direct connection, without a proxy or NAT. A client has at most 128. A lease
// without a tie works as usual; see Lock.IsTied. Turn ties off behind a transparent proxy that
// keeps both the address and the port of the client: a node would take its end for the client's.
func (c *Client) WithTiedLeases(isOn bool) *Client {
	other := *c
	if other.tying = tieNone; isOn {
		other.tying = tieAll
	}
	return &other
}

func (l *kept) isTied() bool {
	l.client.life.mutex.Lock()
	defer l.client.life.mutex.Unlock()
	l.signal(clock())
	return l.hasTie && l.err == nil
}

func (l *kept) setTied(hasTie bool) {
	l.client.life.mutex.Lock()
	defer l.client.life.mutex.Unlock()
	l.hasTie = hasTie
}

// tie keeps the lease tied until its renewals end. It waits briefly for the first attempt.
func (l *kept) tie(ctx context.Context, title string) {
	settling, settle := context.WithTimeout(ctx, tieSettleMax)
	defer settle()
	wanted, untie := context.WithCancel(context.Background())
	l.client.life.mutex.Lock()
	if l.untie = untie; l.err != nil {
		untie()
	}
	l.client.life.mutex.Unlock()
	go (&tier{lease: l, title: title, settle: settle, warns: l.client.tying == tieAll}).run(wanted)
	<-settling.Done()
}

// tier is the state of the goroutine that ties one lease.
type tier struct {
	lease *kept
	title string
	// It ends the wait for the first attempt.
	settle func()
	// Whether the next failure is a warning.
	warns bool
}

func (t *tier) run(ctx context.Context) {
	c := t.lease.client
	defer t.settle()
	select {
	case c.life.ties <- struct{}{}:
	default:
		t.report(errors.New("the client already ties as many leases as it can"))
		if !c.life.ties.take(ctx) {
			return
		}
	}
	defer c.life.ties.giveBack()
	for failures := 1; ctx.Err() == nil; failures++ {
		address, began := c.Address(), clock()
		_, err := authorized(ctx, c, func(token string) (struct{}, error) {
			return struct{}{}, t.attempt(ctx, address, token)
		})
		switch {
		case ctx.Err() != nil:
		case err != nil:
			t.report(err)
		case clock().sub(began) > waitMax:
			failures = 1
		}
		pause := wait(failures)
		if isLastingForTies(err) {
			pause = tieRefusedPause
		}
		// Another node may accept the tie.
		for ends := clock().add(pause); ctx.Err() == nil && clock() < ends && c.Address() == address; {
			_ = sleep(ctx, shorter(ends.sub(clock()), time.Second))
		}
	}
}

func isLastingForTies(err error) bool {
	var problem *Problem
	if errors.As(err, &problem) && problem.Status == http.StatusForbidden {
		return true
	}
	// Only Linux has more than one loopback address by default.
	return CodeOf(err) == CodeNotDirect || isOldNode(err) || kindOf(err) == NotUnderstood || errors.Is(err, syscall.EADDRNOTAVAIL)
}

func (t *tier) report(err error) {
	t.settle()
	report := t.lease.client.log.debug
	if t.warns {
		report, t.warns = t.lease.client.log.warn, false
	}
	report(err, "%s is not tied to this process, and would outlast it by its time to live", t.title)
}

// attempt ties the lease, and returns nil when that tie has ended.
func (t *tier) attempt(ctx context.Context, address, token string) error {
	c := t.lease.client
	if !c.life.tying.take(ctx) {
		return ctx.Err()
	}
	var turn sync.Once
	defer turn.Do(c.life.tying.giveBack)
	socket, err := dialTie(ctx, address, c.timeout)
	if err != nil {
		return failure(err, address, c.timeout)
	}
	defer socket.close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		<-ctx.Done()
		socket.interrupt()
	}()
	late := time.AfterFunc(c.timeout+margin, cancel)
	err = c.upgrade(socket.tcp, address, token, t.lease.ID)
	turn.Do(c.life.tying.giveBack)
	if !late.Stop() {
		return failure(context.DeadlineExceeded, address, c.timeout+margin)
	}
	if err != nil {
		return err
	}
	if err := socket.arm(); err != nil {
		return failure(err, address, c.timeout)
	}
	t.lease.setTied(true)
	defer t.lease.setTied(false)
	t.settle()
	_, _ = socket.tcp.Read(make([]byte, 1))
	return nil
}

// upgrade asks the node for the tie. After its answer, the connection carries raw bytes, so TLS is
// never closed.
func (c *Client) upgrade(connection net.Conn, address, token, lease string) error {
	local := *connection.LocalAddr().(*net.TCPAddr)
	local.Zone = ""
	path := withQuery("/v1/leases/"+escape(lease)+"/tie", url.Values{"from": {local.String()}})
	request, err := http.NewRequest(http.MethodPost, address+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Connection", "upgrade")
	request.Header.Set("Upgrade", "dui-tie")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	if request.URL.Scheme == "https" {
		config := c.tlsConfig()
		if config.NextProtos = nil; config.ServerName == "" {
			config.ServerName = request.URL.Hostname()
		}
		connection = tls.Client(connection, config)
	}
	if err := request.Write(connection); err != nil {
		return failure(err, address, c.timeout)
	}
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(connection, tieAnswerBytesMax)), request)
	if err != nil {
		return failure(err, address, c.timeout)
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		return refusal(response, address, c.timeout)
	}
	return nil
}

// tieSocket owns the connection of a tie. Nothing but its close may close that connection.
type tieSocket struct {
	tcp     *net.TCPConn
	isArmed bool
}

func dialTie(ctx context.Context, address string, timeout time.Duration) (*tieSocket, error) {
	_, place, _ := strings.Cut(address, "://")
	// New has checked the address.
	host, port, _ := net.SplitHostPort(place)
	if strings.EqualFold(host, "localhost") {
		host = "127.0.0.1"
	}
	// Without a bind, a proxy on this host could get the same source port.
	dialer := net.Dialer{Timeout: timeout, KeepAlive: tieKeepAlive, LocalAddr: &net.TCPAddr{}}
	if net.ParseIP(host).To4().IsLoopback() {
		dialer.LocalAddr = &net.TCPAddr{IP: tieLoopbackSource}
	}
	connection, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, err
	}
	return &tieSocket{tcp: connection.(*net.TCPConn)}, nil
}

func (s *tieSocket) arm() error {
	s.isArmed = true
	_, err := io.WriteString(s.tcp, tieArm)
	return err
}

// interrupt ends all reads. Writes go on, because the goodbye is one.
func (s *tieSocket) interrupt() { _ = s.tcp.SetReadDeadline(time.Unix(1, 0)) }

func (s *tieSocket) close() {
	if s.isArmed {
		if _, err := io.WriteString(s.tcp, tieGoodbye); err != nil {
			// This makes the close a reset, which proves nothing either.
			_ = s.tcp.SetLinger(0)
		}
	}
	_ = s.tcp.Close()
}
