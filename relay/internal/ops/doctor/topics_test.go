package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/store"
)

func TestARenamedTopicIsCheckedUnderItsNewName(t *testing.T) {
	cfg := &config.Config{Topic: "orders"}
	cfg.Record.RenameTopics = []config.Rename{{Match: "orders", To: "shop.orders"}}
	d := &doctor{Options: Options{Config: store.NewTarget(cfg)}}
	require.Equal(t, []string{"shop.orders"}, d.topics())
}
