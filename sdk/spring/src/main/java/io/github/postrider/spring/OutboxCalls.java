package io.github.postrider.spring;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.Handle;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.SpringAsmInfo;
import org.springframework.asm.Type;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.StringUtils;

/**
 * Reads a listener's bytecode to see whether it calls the {@link Outbox}: by itself, through the methods of its class,
 * or through other beans. Whatever it cannot follow counts as no call.
 */
final class OutboxCalls {
    /** The state of the transaction in which a method runs. */
    enum State { OPEN, ENDED, NONE }

    /** A deferred call is a lambda that is passed to code which might begin a transaction for it. */
    private record Call(String owner, String name, String descriptor, boolean deferred) {}

    private record Visit(Class<?> type, Method method, State state) {}

    private static final String OUTBOX = Type.getInternalName(Outbox.class);
    private static final Pattern PLATFORM = Pattern.compile("\\[|java/|jakarta/|kotlin/|org/springframework/");
    private static final Pattern CALLS_AT_ONCE = Pattern.compile("java/(lang/Iterable|util/(?!concurrent).*)");
    private static final Pattern BEGINS_TRANSACTIONS = Pattern.compile(".*Transaction(Template|Operations|Manager)");

    private final ConfigurableListableBeanFactory beans;
    private final Set<Visit> visited = new HashSet<>();

    private OutboxCalls(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
    }

    /** Unless the state is OPEN, a call within a new transaction does not count. */
    static boolean existIn(Method listener, State state, ConfigurableListableBeanFactory beans) {
        var calls = new OutboxCalls(beans);
        return calls.beanClasses(listener.getDeclaringClass()).stream()
                .anyMatch(type -> calls.enter(type, listener, state));
    }

    private boolean enter(Class<?> type, Method method, State outside) {
        State state = outside == State.OPEN ? outside : inside(type, method, outside);
        if (state == null || !visited.add(new Visit(type, method, state))) {
            return false;
        }
        List<Call> calls = callsOf(method);
        if (state != State.OPEN && calls.stream().anyMatch(it -> BEGINS_TRANSACTIONS.matcher(it.owner()).matches())) {
            return false;
        }
        return calls.stream().filter(call -> state == State.OPEN || !call.deferred())
                .anyMatch(call -> follow(call, type, state));
    }

    /** Returns the state behind the method's proxy, or null if that begins a transaction. */
    private State inside(Class<?> type, Method method, State outside) {
        State state = HandlerTransaction.isAsync(type, method) ? State.NONE : outside;
        TransactionAttribute asked = HandlerTransaction.attribute(type, method, beans);
        return asked == null ? state : switch (asked.getPropagationBehavior()) {
            case TransactionDefinition.PROPAGATION_REQUIRES_NEW -> null;
            case TransactionDefinition.PROPAGATION_NOT_SUPPORTED -> State.NONE;
            // A manager that is named may be another database's, whose transaction has not ended.
            case TransactionDefinition.PROPAGATION_REQUIRED, TransactionDefinition.PROPAGATION_NESTED ->
                    state == State.NONE || StringUtils.hasText(asked.getQualifier()) ? null : state;
            default -> state;
        };
    }

    private boolean follow(Call call, Class<?> caller, State state) {
        if (call.owner().equals(OUTBOX)) {
            return call.name().startsWith("write") || call.name().equals("cancel");
        }
        if (PLATFORM.matcher(call.owner()).lookingAt()) {
            return false;
        }
        try {
            Class<?> owner = ClassUtils.forName(call.owner().replace('/', '.'), caller.getClassLoader());
            List<Class<?>> types = owner.isAssignableFrom(caller) ? List.of(caller)
                    : call.descriptor().contains("L" + OUTBOX + ";") && !owner.isInterface() ? List.of(owner)
                    : beanClasses(owner);
            // An override may call the method that it overrides, so both count.
            return types.size() == 1 && Stream.of(types.get(0), owner)
                    .flatMap(type -> Stream.of(ReflectionUtils.getAllDeclaredMethods(type)).filter(it ->
                            it.getName().equals(call.name()) && Type.getMethodDescriptor(it).equals(call.descriptor()))
                            .limit(1))
                    .anyMatch(method -> enter(types.get(0), method, state));
        } catch (ClassNotFoundException | LinkageError | IllegalStateException e) {
            return false; // The class needs an optional library.
        }
    }

    private List<Class<?>> beanClasses(Class<?> type) {
        return Stream.of(beans.getBeanNamesForType(type, true, false))
                .<Class<?>>map(name -> AnnotatedHandlers.targetClass(beans, name))
                .filter(Objects::nonNull).distinct().toList();
    }

    private static List<Call> callsOf(Method method) {
        var calls = new Collector();
        Class<?> type = method.getDeclaringClass();
        try (InputStream bytes = type.getResourceAsStream(ClassUtils.getClassFileName(type))) {
            if (bytes != null) { // A generated class has no file.
                new ClassReader(bytes).accept(new ClassVisitor(SpringAsmInfo.ASM_VERSION) {
                    @Override
                    public MethodVisitor visitMethod(int flags, String name, String descriptor, String s, String[] e) {
                        return name.equals(method.getName()) && descriptor.equals(Type.getMethodDescriptor(method))
                                ? calls : null;
                    }
                }, ClassReader.SKIP_DEBUG);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        return calls.found;
    }

    private static final class Collector extends MethodVisitor {
        final List<Call> found = new ArrayList<>();
        private final List<Handle> lambdas = new ArrayList<>();

        Collector() {
            super(SpringAsmInfo.ASM_VERSION);
        }

        @Override
        public void visitInvokeDynamicInsn(String name, String descriptor, Handle bootstrap, Object... arguments) {
            Stream.of(arguments).filter(Handle.class::isInstance).map(Handle.class::cast).forEach(lambdas::add);
        }

        @Override
        public void visitMethodInsn(int opcode, String owner, String name, String descriptor, boolean isInterface) {
            boolean deferred = !CALLS_AT_ONCE.matcher(owner).matches();
            lambdas.forEach(it -> found.add(new Call(it.getOwner(), it.getName(), it.getDesc(), deferred)));
            lambdas.clear();
            found.add(new Call(owner, name, descriptor, false));
        }
    }
}
