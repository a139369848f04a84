package main

import (
	"errors"
	"io/fs"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/payload/protect"
)

func keysCommand(c *cli) *cobra.Command {
	var hash bool
	create := c.keyFileCommand("create FILE", "Create a key file; never overwrites one", "create keys.json", 1, func(a []string) error {
		if hash {
			return protect.CreateHashKey(a[0])
		}
		return protect.CreateEncryptionKeys(a[0])
	})
	create.Flags().BoolVar(&hash, "hash", false, "create a key for hash rules instead of encrypt rules")
	add := c.keyFileCommand("add FILE", "Start a rotation: add a key that only decrypts", "add keys.json", 1, func(a []string) error {
		id, err := protect.AddEncryptionKey(a[0])
		if err == nil {
			c.talk("deploy the file to every consumer and relay, then run: postrider keys promote %s %d", shellquote.Word(a[0]), id)
		}
		return err
	})
	add.SuggestFor = []string{"rotate"}
	promote := c.keyFileCommand("promote FILE KEY_ID", "Finish a rotation: encrypt with this key", "promote keys.json 1234567890", 2, func(a []string) error {
		id, err := strconv.ParseUint(a[1], 10, 32)
		if err != nil {
			return errors.New("KEY_ID must be a number from postrider keys list " + shellquote.Operand(a[0]))
		}
		if err = protect.PromoteEncryptionKey(a[0], uint32(id)); err == nil {
			c.talk("deploy the file, then restart the writers and relays")
		}
		return err
	})
	promote.Long = "Encrypt with this key from now on. First deploy the file to every consumer, or they cannot decrypt new events."
	list := c.keyFileCommand("list FILE", "List the keys of a file, without their secrets", "list keys.json", 1, func([]string) error { return nil })
	cmd := &cobra.Command{Use: "keys", Short: "Create and rotate the key files of field rules", Example: create.Example + "\n" + add.Example}
	cmd.AddCommand(create, add, promote, list)
	return cmd
}

// keyFileCommand runs change, then lists the keys of the file that the first argument names.
func (c *cli) keyFileCommand(use, short, example string, arguments int, change func([]string) error) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Example: "  postrider keys " + example, Args: args(cobra.ExactArgs(arguments)),
		RunE: func(_ *cobra.Command, a []string) error {
			if err := change(a); err != nil {
				return keyFileError(err)
			}
			keys, err := protect.ListKeys(a[0])
			if err != nil {
				return keyFileError(err)
			}
			docs := make([]map[string]any, len(keys))
			for i, k := range keys {
				docs[i] = map[string]any{"id": k.ID, "primary": k.Primary, "enabled": k.Enabled}
			}
			return c.print(docs, func(t *table) {
				t.header("KEY ID", "PRIMARY", "ENABLED")
				for _, k := range keys {
					t.row(k.ID, k.Primary, k.Enabled)
				}
			})
		},
	}
}

func keyFileError(err error) error {
	e := diagnosis.Usage.New("keys", err.Error())
	switch {
	case errors.Is(err, fs.ErrExist):
		e.Kind, e.Fix = diagnosis.Conflict, diagnosis.Say("choose another name, or rotate with ").Run("postrider keys add FILE")
	case errors.Is(err, fs.ErrNotExist):
		e.Kind, e.Fix = diagnosis.NotFound, diagnosis.Say("check the path")
	case errors.Is(err, fs.ErrPermission):
		e.Kind, e.Fix = diagnosis.Permission, diagnosis.Say("check the permissions of the file and its directory")
	}
	return e
}
