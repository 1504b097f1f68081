// Package dui is a client of dui nodes. It reads the members and the leader of a
// cluster, reads and writes shared and consistent entries, publishes user events, and
// watches all of them. It also takes locks, asks queries and answers them, and registers
// and finds the instances of services.
//
//	client, err := dui.New("127.0.0.1:7777", "127.0.0.1:7778")
//	...
//	written, err := client.Put(ctx, "config/limits", []byte("10"), nil)
//
// [FromEnv] takes the addresses, the token and the files for TLS from the environment.
//
// A client of several nodes sends its requests to one of them. If this node is gone,
// leaves or fails, the client uses the next one. It tries all nodes in a few rounds,
// and waits longer after each round. If a request may have been carried out, the client
// repeats it only if it is idempotent. All requests are, except Publish, Query,
// NextQuery, AnswerQuery, Leave, Forget, Doctor, Restore, CreateToken, Invite,
// AbandonBootstrap and the Recover methods. Writes of consistent entries have an id, so
// the managers do each of them only once.
//
// An address is IP:PORT or NAME:PORT, and may begin with http:// or https://. For
// https://, see Client.WithCAFile. A node with a token file needs a token with each
// request; see Client.WithToken. A node without a token file and without TLS refuses a
// request if the address has a name other than localhost. Otherwise a web page could
// send such requests.
//
// A request ends when its context is done; only a release goes on. It also waits at most 5 s
// for each answer; see Client.WithTimeout. Many goroutines can use one Client at the same
// time. A Watch, a follower or a HeldInstance ends with its context. [Client.Close] ends all
// of them, and releases all locks. A client that holds nothing does not have to be closed.
//
// # Leaders, jobs and settings
//
// [Client.Lead] runs a function on one replica at a time, and [Client.Once] runs a job on one
// of the replicas that start it. If the process is killed, its successor begins at once; see
// [Client.WithTiedLeases]. [Client.Mirror] keeps consistent entries in memory:
//
//	settings, err := client.Mirror(ctx, "shop/")
//	...
//	ran, err := client.Once(ctx, "nightly", time.Hour, report, nil)
//	...
//	return client.Lead(ctx, "indexer", index, nil)
//
// examples/service is a whole program. Package duitest starts a real node for its tests.
//
// # Locks
//
// [Client.Lock] waits for a lock, and renews it in the background. Stop the work when
// [Lock.Ending] is closed. When [Lock.Lost] is closed, another client may have the lock:
//
//	lock, err := client.Lock(ctx, "nightly", nil)
//	...
//	defer lock.Release(ctx)
//	work, stop := context.WithCancel(ctx)
//	defer stop()
//	go func() { <-lock.Ending(); stop() }()
//	return report(work, lock.Token)
//
// # Followers
//
// [Client.FollowRevisions] keeps a copy of consistent entries current, one whole revision at a
// time. With [MayPass], a follower goes on in an outage, and ends after other errors.
//
// The client warns of lost locks and of followers that are behind, with package log.
// [Client.WithLog] passes these reports to your own logger.
//
// # Services
//
// [Client.Services] lists the instances of services, and [Client.FollowServices] follows them.
// [Client.Register] registers an instance until it is deregistered. [Client.KeepInstance]
// registers it only while this process runs:
//
//	held, err := client.KeepInstance(ctx, dui.Registration{Name: "web", Port: 8080})
//	...
//	defer held.Close()
//
// An instance belongs to one node, so only a client with one address can change it.
// [Client.MirrorService] keeps the healthy instances in memory, and picks one for each call.
//
// # Errors
//
// A request returns an error of one of these types:
//
//   - [*Problem]: a node refused the request. Its Code is a stable word for programs,
//     and [CodeOf] returns it. Its Detail says what is wrong and what to do.
//   - [*Error]: no node answered. Its Kind says whether a node may have carried the
//     request out. It wraps the cause, so errors.Is finds the error of the context,
//     or [ErrClosed].
//
// For example:
//
//	_, err := client.Put(ctx, "config/limits", []byte("10"), &dui.WriteOptions{Ack: 2})
//	var failed *dui.Error
//	switch {
//	case dui.CodeOf(err) == dui.CodeAckTimeout:
//		// The write is stored, but by fewer than two members.
//	case errors.As(err, &failed) && failed.Kind == dui.Timeout:
//		// The write may be stored or not.
//	}
//
// If the error is not nil, do not use the other result.
//
// # Other languages
//
// The Rust client and the Python client have the same names and behaviour.
// docs/api.md compares them, and has the same requests for curl.
package dui
