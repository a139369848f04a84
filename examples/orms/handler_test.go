package orms

import (
	"testing"

	"github.com/jmoiron/sqlx"
	"gorm.io/gorm"

	"github.com/postrider/postrider/internal/base/followup"
	"github.com/postrider/postrider/outbox"
)

// A handler's events get their derived ids only if the writer finds the consumer's transaction within the ORM's.
func TestWrappers_ShowTheHandlersTransaction(t *testing.T) {
	db := open()
	defer db.Close()
	tx, err := db.Begin()
	check(err)
	defer tx.Rollback()
	cause := &followup.Cause{}
	defer followup.Bind(tx, cause)()
	for _, wrapper := range []outbox.Tx{&sqlx.Tx{Tx: tx}, &gorm.PreparedStmtTX{Tx: tx, PreparedStmtDB: &gorm.PreparedStmtDB{ConnPool: db}}} {
		if found, _ := followup.Of(wrapper); found != cause {
			t.Errorf("%T hides the transaction", wrapper)
		}
	}
}
