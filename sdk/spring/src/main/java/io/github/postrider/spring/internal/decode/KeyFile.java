package io.github.postrider.spring.internal.decode;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import com.google.crypto.tink.DeterministicAead;
import com.google.crypto.tink.InsecureSecretKeyAccess;
import com.google.crypto.tink.KeysetHandle;
import com.google.crypto.tink.RegistryConfiguration;
import com.google.crypto.tink.daead.AesSivKey;
import com.google.crypto.tink.daead.AesSivParameters;
import com.google.crypto.tink.daead.AesSivParameters.Variant;
import com.google.crypto.tink.daead.DeterministicAeadConfig;
import com.google.crypto.tink.util.SecretBytes;
import io.github.postrider.spring.internal.base.json.Json;
import java.io.IOException;
import java.security.GeneralSecurityException;
import java.util.Arrays;
import java.util.Base64;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.springframework.boot.io.ApplicationResourceLoader;

/** Reads a Tink AES-SIV keyset. An error about its content never has a cause, which could quote a key. */
final class KeyFile {
    private static final int KEY_BYTES = 64;
    private static final String COPY = "; copy the relay's protect.encryption_key_file";
    // Jackson 2 ends a message with the line and column, and Jackson 3 with the offset.
    private static final Pattern POSITION =
            Pattern.compile("(?:line: (\\d+), column: (\\d+)|byte offset: #(\\d{1,9}))]\\s*$");

    private final String file;

    KeyFile(String file) {
        this.file = file;
    }

    /** Returns the enabled keys by their ids. */
    Map<Integer, DeterministicAead> read(Json json) {
        if (!(parse(json) instanceof Map<?, ?> keyset)) {
            throw refusal("it is not a JSON object" + COPY);
        }
        if (keyset.containsKey("encryptedKeyset")) {
            throw refusal("it is encrypted with a KMS key, which is not supported; use the cleartext keyset");
        }
        if (!(keyset.get("key") instanceof List<?> keys) || keys.isEmpty()) {
            throw refusal("it has no keys under \"key\"" + COPY);
        }
        var enabled = new HashMap<Integer, DeterministicAead>();
        var seen = new HashSet<Long>();
        for (int i = 0; i < keys.size(); i++) {
            Map<?, ?> key = keys.get(i) instanceof Map<?, ?> map ? map : Map.of();
            Object given = key.get("keyId");
            long id = given instanceof Integer || given instanceof Long ? ((Number) given).longValue() : -1;
            if (id >>> Integer.SIZE != 0) {
                throw refusal("key[" + i + "] has no valid keyId" + COPY);
            }
            String name = "key[" + i + "] (id " + id + ")";
            if (!seen.add(id)) {
                throw refusal(name + " has the keyId of an earlier key" + COPY);
            }
            switch (String.valueOf(key.get("status"))) {
                case "ENABLED" -> enabled.put((int) id, cipher((int) id, secret(name, key)));
                case "DISABLED", "DESTROYED" -> { }
                default -> throw refusal(name + " has no valid status; set it to ENABLED or DISABLED");
            }
        }
        if (enabled.isEmpty()) {
            throw refusal("no key is ENABLED" + COPY);
        }
        return enabled;
    }

    /** Tink gets each key by itself, because it would refuse a file whose primary key is disabled. */
    private static DeterministicAead cipher(int id, byte[] secret) {
        try {
            DeterministicAeadConfig.register();
            var parameters = AesSivParameters.builder().setKeySizeBytes(KEY_BYTES).setVariant(Variant.TINK).build();
            var key = AesSivKey.builder().setParameters(parameters).setIdRequirement(id)
                    .setKeyBytes(SecretBytes.copyFrom(secret, InsecureSecretKeyAccess.get())).build();
            return KeysetHandle.newBuilder().addEntry(KeysetHandle.importKey(key).makePrimary()).build()
                    .getPrimitive(RegistryConfiguration.get(), DeterministicAead.class);
        } catch (GeneralSecurityException e) {
            throw new IllegalStateException("postrider.key-file needs AES-SIV, which Tink refuses in this JVM", e);
        }
    }

    private Object parse(Json json) {
        byte[] content;
        try {
            content = ApplicationResourceLoader.get().getResource(file).getContentAsByteArray();
        } catch (IOException e) {
            throw new IllegalStateException("cannot read postrider.key-file; name the relay's key file", e);
        }
        String text = new String(content, ISO_8859_1).strip();
        if (text.isEmpty()) {
            throw refusal("it is empty" + COPY);
        }
        try {
            return json.require().tree(content);
        } catch (IOException e) {
            if (new String(decode(text), ISO_8859_1).contains("\"keyData\"")) {
                throw refusal("it is a keyset in base64; decode it");
            }
            if (text.contains("google.crypto.tink") && !text.contains("keyData") && !text.startsWith("{")) {
                throw refusal("it is a binary keyset" + COPY);
            }
            throw refusal("it is not valid JSON" + position(e, content) + COPY);
        }
    }

    private static String position(IOException error, byte[] content) {
        var at = POSITION.matcher(String.valueOf(error.getMessage()));
        if (!at.find()) {
            return "";
        }
        if (at.group(3) == null) {
            return " at line " + at.group(1) + ", column " + at.group(2);
        }
        int offset = Math.min(content.length, Integer.parseInt(at.group(3)));
        String[] lines = new String(content, 0, offset, ISO_8859_1).split("\n", -1);
        return " at line " + lines.length + ", column " + (lines[lines.length - 1].length() + 1);
    }

    private byte[] secret(String name, Map<?, ?> key) {
        if (!(key.get("keyData") instanceof Map<?, ?> data)) {
            throw refusal(name + " has no keyData" + COPY);
        }
        String type = String.valueOf(data.get("typeUrl"));
        if (type.endsWith(".HmacPrfKey")) {
            throw refusal(name + " is a hash key" + COPY);
        }
        if (!type.endsWith(".AesSivKey")) {
            throw refusal(name + " has a keyData.typeUrl other than that of AES256_SIV" + COPY);
        }
        String prefix = String.valueOf(key.get("outputPrefixType"));
        if (!prefix.equals("TINK")) {
            boolean known = List.of("RAW", "LEGACY", "CRUNCHY").contains(prefix);
            throw refusal(name + " has " + (known ? "the outputPrefixType " + prefix : "a wrong outputPrefixType")
                    + ", which is not supported; set it to TINK in every copy of the file");
        }
        // The value is a protobuf message, whose last field is the key.
        byte[] value = decode(String.valueOf(data.get("value")));
        int start = value.length - KEY_BYTES;
        if (start < 1 || value[start - 1] != KEY_BYTES) {
            throw refusal(name + " has keyData that is not a whole AES256_SIV key" + COPY);
        }
        return Arrays.copyOfRange(value, start, value.length);
    }

    private static byte[] decode(String base64) {
        try {
            return Base64.getDecoder().decode(base64.replaceAll("\\s", ""));
        } catch (IllegalArgumentException e) {
            return new byte[0];
        }
    }

    private IllegalStateException refusal(String problem) {
        return new IllegalStateException("postrider.key-file " + file + ": " + problem);
    }
}
