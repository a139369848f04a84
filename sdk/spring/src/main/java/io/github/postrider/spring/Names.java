package io.github.postrider.spring;

import java.util.regex.Pattern;

/** The rules for names that the writer and the consumer share. */
final class Names {
    static final Pattern TOPIC = Pattern.compile("(?!\\.\\.?$)[\\w.-]{1,249}");
    private static final Pattern CONTROL = Pattern.compile("\\p{Cc}");

    private Names() {}

    /** Keeps a header's text from forging a line in the log. */
    static String printable(String text) {
        return CONTROL.matcher(text).replaceAll("?");
    }
}
