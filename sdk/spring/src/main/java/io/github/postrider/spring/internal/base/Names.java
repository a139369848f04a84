package io.github.postrider.spring.internal.base;

import java.util.regex.Pattern;

/** The rules for names that the writer and the consumer share. */
public final class Names {
    public static final Pattern TOPIC = Pattern.compile("(?!\\.\\.?$)[\\w.-]{1,249}");
    private static final Pattern CONTROL = Pattern.compile("\\p{Cc}");

    private Names() {}

    /** Keeps a header's text from forging a line in the log. */
    public static String printable(String text) {
        return CONTROL.matcher(text).replaceAll("?");
    }
}
