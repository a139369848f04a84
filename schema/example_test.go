package schema_test

import (
	"context"
	"database/sql"
	"log"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/schema"
)

// Every replica of a service can do this when it starts, because concurrent calls take turns.
func ExampleApply() {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	applied, err := schema.Apply(context.Background(), db, outbox.Postgres)
	if err != nil {
		log.Fatal(err)
	}
	log.Printf("applied %d migrations", len(applied))
}
