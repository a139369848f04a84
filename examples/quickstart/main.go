// Command quickstart runs the code of the README: "write" places an order, and "consume" reserves its stock.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"
)

const tables = `
	CREATE TABLE IF NOT EXISTS orders (no text PRIMARY KEY, sku text NOT NULL);
	CREATE TABLE IF NOT EXISTS stock (sku text PRIMARY KEY, reserved int NOT NULL);
	INSERT INTO stock VALUES ('TEA', 0) ON CONFLICT DO NOTHING`

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string) error {
	write, read := len(args) == 2 && args[0] == "write", len(args) == 1 && args[0] == "consume"
	if !write && !read {
		return errors.New("usage: quickstart write ORDER_NO | consume")
	}
	db, err := openDatabase(ctx)
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := db.ExecContext(ctx, tables); err != nil {
		return err
	}
	if write {
		return commitOrder(ctx, db, OrderPlaced{No: args[1], SKU: "TEA"})
	}

	running, stop := context.WithTimeout(ctx, 15*time.Second) // A service would run until it is shut down.
	defer stop()
	if err := consume(running, db, strings.Fields(strings.ReplaceAll(bootstrapServers, ",", " "))); err != nil {
		return err
	}
	var reserved int
	if err := db.QueryRowContext(ctx, `SELECT reserved FROM stock WHERE sku = 'TEA'`).Scan(&reserved); err != nil {
		return err
	}
	fmt.Println("reserved:", reserved)
	return nil
}
