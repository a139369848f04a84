package io.github.postrider.spring.internal.base;

import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.Opcodes;
import org.springframework.util.ClassUtils;

/** Reads the service's class files. */
public final class ClassFiles {
    private static final int MAJOR_VERSION_AT = 6;

    private ClassFiles() {}

    /** Returns false for a generated class, which has no file. */
    public static boolean visit(Class<?> type, ClassVisitor visitor) throws IOException {
        try (InputStream file = type.getResourceAsStream(ClassUtils.getClassFileName(type))) {
            if (file == null) {
                return false;
            }
            // ASM would refuse the version of a Java that is newer than itself, although it can read the file.
            var bytes = ByteBuffer.wrap(file.readAllBytes()).putShort(MAJOR_VERSION_AT, (short) Opcodes.V17);
            new ClassReader(bytes.array()).accept(visitor, ClassReader.SKIP_DEBUG);
            return true;
        }
    }
}
