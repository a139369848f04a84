package io.github.postrider.spring.internal.base;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.ByteArrayInputStream;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import org.junit.jupiter.api.Test;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.MethodVisitor;
import org.objectweb.asm.Opcodes;
import org.springframework.core.io.ClassPathResource;

class ClassFilesTest {
    @Test
    void readsTheClassOfANewerJavaThanAsmKnows() throws Exception {
        byte[] original = new ClassPathResource("Nullability.class", Nullability.class).getContentAsByteArray();
        var loader = new ClassLoader() {
            final Class<?> type = defineClass(null, original, 0, original.length);

            @Override
            public InputStream getResourceAsStream(String name) {
                return new ByteArrayInputStream(ByteBuffer.wrap(original.clone()).putShort(6, (short) 200).array());
            }
        };
        var methods = new ArrayList<String>();
        ClassFiles.visit(loader.type, new ClassVisitor(Opcodes.ASM9) {
            @Override
            public MethodVisitor visitMethod(int flags, String name, String descriptor, String s, String[] e) {
                methods.add(name);
                return null;
            }
        });
        assertThat(methods).contains("isMarked", "marks");
    }
}
