package io.github.postrider.spring.internal.base;

import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Services configure and filter loggers by name, so a name does not follow its class. */
public final class Loggers {
    private Loggers() {}

    public static Logger named(String name) {
        return LoggerFactory.getLogger("io.github.postrider.spring." + name);
    }
}
