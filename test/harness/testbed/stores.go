package testbed

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	_ "github.com/lib/pq" // registers the driver

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/test/harness/program"
)

// storeHost is not 127.0.0.1, which would identify a separate store on the host of each replica.
const storeHost = "127.0.0.2"

const schema = `
CREATE TABLE products (id int PRIMARY KEY, price int NOT NULL);
CREATE TABLE orders (id serial PRIMARY KEY, price int NOT NULL);
CREATE TABLE charges (id serial PRIMARY KEY, price int NOT NULL, card text CHECK (card <> ''));
INSERT INTO products SELECT n, 100 * n FROM generate_series(1, 100) AS n;`

// nobody is the user and group ID for PostgreSQL, which does not run as root.
const nobody = 65534

// Store is a database server.
type Store struct {
	*program.Program
	// Address is the host and port.
	Address string
}

func (tb *Testbed) startRedis(ctx context.Context) error {
	ports, err := loopback.Ports(1)
	if err != nil {
		return err
	}

	tb.env = append(tb.env, "REDIS_URL=redis://"+storeHost+":"+ports[0])
	return tb.runRedis(ctx, ports[0])
}

// RestartRedis starts Redis at its previous address after it has exited, and updates Stores.
func (tb *Testbed) RestartRedis(ctx context.Context) error {
	return tb.runRedis(ctx, strings.TrimPrefix(tb.Stores[Redis].Address, storeHost+":"))
}

func (tb *Testbed) runRedis(ctx context.Context, port string) error {
	cmd := command("redis-server", "--bind", storeHost, "--port", port, "--save", "", "--dir", tb.tempDir)
	p, _, err := tb.run(ctx, cmd, "Ready to accept connections", (*program.Program).Kill)
	if err != nil {
		return fmt.Errorf("start Redis: %w", err)
	}

	tb.Stores[Redis] = Store{p, storeHost + ":" + port}
	return nil
}

func (tb *Testbed) startPostgres(ctx context.Context) error {
	cmd, err := tb.initPostgres(ctx)
	if err != nil {
		return fmt.Errorf("initialize PostgreSQL: %w", err)
	}

	ports, err := loopback.Ports(1)
	if err != nil {
		return err
	}

	cmd.Args = append(cmd.Args, "-h", storeHost, "-p", ports[0], "--unix_socket_directories=", "--fsync=off")
	p, _, err := tb.run(ctx, cmd, "ready to accept connections", (*program.Program).Stop)
	if err != nil {
		return fmt.Errorf("start PostgreSQL: %w", err)
	}

	tb.Stores[PostgreSQL] = Store{p, storeHost + ":" + ports[0]}
	url := "postgres://shop@" + tb.Stores[PostgreSQL].Address + "/postgres?sslmode=disable"
	tb.env = append(tb.env, "DATABASE_URL="+url)
	if tb.DB, err = sql.Open("postgres", url); err != nil {
		return fmt.Errorf("open database: %w", err)
	}

	tb.cleanups = append(tb.cleanups, tb.DB.Close)
	if _, err := tb.DB.ExecContext(ctx, schema); err != nil {
		return fmt.Errorf("create tables: %w", err)
	}
	return nil
}

// initPostgres creates a database cluster and returns the command that serves it.
func (tb *Testbed) initPostgres(ctx context.Context) (*exec.Cmd, error) {
	bin, err := postgresBinDir()
	if err != nil {
		return nil, err
	}

	dir, err := tb.makeTempDir()
	if err != nil {
		return nil, err
	}

	attr := new(syscall.SysProcAttr)
	if os.Geteuid() == 0 {
		attr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		if err := os.Chown(dir, nobody, nobody); err != nil {
			return nil, err
		}
	}

	initdb := exec.CommandContext(ctx, filepath.Join(bin, "initdb"), "-D", dir, "--username=shop", "--auth=trust", "--no-locale", "--no-sync")
	initdb.Dir, initdb.SysProcAttr = dir, attr
	if output, err := initdb.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("initdb: %w\n%s", err, output)
	}

	server := command(filepath.Join(bin, "postgres"), "-D", dir)
	server.Dir, server.SysProcAttr = dir, attr
	return server, nil
}

// postgresBinDir locates the server programs, which Debian does not put on PATH.
func postgresBinDir() (string, error) {
	if path, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(path), nil
	}
	if paths, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); len(paths) > 0 {
		return filepath.Dir(paths[len(paths)-1]), nil
	}
	return "", fmt.Errorf("initdb: %w", ErrMissing)
}
