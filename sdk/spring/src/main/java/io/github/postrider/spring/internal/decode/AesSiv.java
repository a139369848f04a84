package io.github.postrider.spring.internal.decode;

import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.util.Arrays;
import javax.crypto.Cipher;
import javax.crypto.spec.IvParameterSpec;
import javax.crypto.spec.SecretKeySpec;

/** Decrypts AES-SIV (RFC 5297) with one item of associated data. The JDK has AES, but not this mode. */
final class AesSiv {
    static final int BLOCK = 16;

    private final SecretKeySpec macKey;
    private final SecretKeySpec cipherKey;

    AesSiv(byte[] key) {
        macKey = new SecretKeySpec(key, 0, key.length / 2, "AES");
        cipherKey = new SecretKeySpec(key, key.length / 2, key.length / 2, "AES");
    }

    /** Returns null unless the ciphertext, which has at least a block, is authentic. */
    byte[] decrypt(byte[] ciphertext, byte[] associated) {
        byte[] tag = Arrays.copyOf(ciphertext, BLOCK);
        byte[] counter = tag.clone();
        counter[8] &= 0x7f;
        counter[12] &= 0x7f;
        try {
            var ctr = Cipher.getInstance("AES/CTR/NoPadding");
            ctr.init(Cipher.DECRYPT_MODE, cipherKey, new IvParameterSpec(counter));
            byte[] plain = ctr.doFinal(ciphertext, BLOCK, ciphertext.length - BLOCK);
            return MessageDigest.isEqual(tag, s2v(associated, plain)) ? plain : null;
        } catch (GeneralSecurityException e) {
            throw new IllegalStateException("this JVM has no AES", e);
        }
    }

    private byte[] s2v(byte[] associated, byte[] plain) throws GeneralSecurityException {
        var cbc = Cipher.getInstance("AES/CBC/NoPadding");
        cbc.init(Cipher.ENCRYPT_MODE, macKey, new IvParameterSpec(new byte[BLOCK]));
        byte[] subkey = doubled(cbc.doFinal(new byte[BLOCK]));
        byte[] sum = xorEnd(doubled(cmac(cbc, subkey, new byte[BLOCK])), cmac(cbc, subkey, associated));
        return cmac(cbc, subkey, plain.length >= BLOCK ? xorEnd(plain, sum) : xorEnd(padded(plain), doubled(sum)));
    }

    /** CMAC (RFC 4493) is the last block of CBC, once a subkey has changed the message's last block. */
    private static byte[] cmac(Cipher cbc, byte[] subkey, byte[] message) throws GeneralSecurityException {
        boolean isWhole = message.length > 0 && message.length % BLOCK == 0;
        byte[] blocks = cbc.doFinal(isWhole ? xorEnd(message, subkey) : xorEnd(padded(message), doubled(subkey)));
        return Arrays.copyOfRange(blocks, blocks.length - BLOCK, blocks.length);
    }

    private static byte[] padded(byte[] bytes) {
        byte[] result = Arrays.copyOf(bytes, (bytes.length / BLOCK + 1) * BLOCK);
        result[bytes.length] = (byte) 0x80;
        return result;
    }

    private static byte[] xorEnd(byte[] bytes, byte[] block) {
        byte[] result = bytes.clone();
        for (int i = 0; i < BLOCK; i++) {
            result[result.length - BLOCK + i] ^= block[i];
        }
        return result;
    }

    /** It has no branch on the block, which is secret. */
    private static byte[] doubled(byte[] block) {
        var result = new byte[BLOCK];
        for (int i = 0; i < BLOCK - 1; i++) {
            result[i] = (byte) (block[i] << 1 | (block[i + 1] & 0xff) >>> 7);
        }
        result[BLOCK - 1] = (byte) (block[BLOCK - 1] << 1 ^ 0x87 & block[0] >> 7);
        return result;
    }
}
