package io.github.postrider.spring;

import io.github.postrider.spring.internal.base.ClassFiles;
import io.github.postrider.spring.internal.inbox.HandlerTransaction;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.Handle;
import org.objectweb.asm.MethodVisitor;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.scheduling.annotation.AbstractAsyncConfiguration;
import org.springframework.scheduling.annotation.AsyncAnnotationBeanPostProcessor;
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
    private static final Pattern BEGINS = Pattern.compile(".*Transaction(Template|Operations|Manager)");

    private final ConfigurableListableBeanFactory beans;
    private final Map<String, Class<?>> classes;
    private final Set<Visit> visited = new HashSet<>();
    private final boolean writes;
    private boolean publishes;

    /**
     * Unless the state is OPEN, a call within a new transaction does not count.
     *
     * @param classes the class of each bean, behind its proxy
     */
    OutboxCalls(Method listener, State state, ConfigurableListableBeanFactory beans, Map<String, Class<?>> classes) {
        this.beans = beans;
        this.classes = classes;
        publishes = listener.getReturnType() != void.class;
        writes = classesOf(beanNames(listener.getDeclaringClass())).stream()
                .anyMatch(type -> enter(type, listener, inside(type, listener, state)));
    }

    boolean writes() {
        return writes;
    }

    /** Reports whether a listener that does not write publishes a further application event. */
    boolean publishes() {
        return publishes;
    }

    /** Without EnableAsync, Spring ignores the annotation. */
    static boolean leavesThread(Class<?> type, Method method, ConfigurableListableBeanFactory beans) {
        return HandlerTransaction.isAsync(type, method)
                && Stream.of(AbstractAsyncConfiguration.class, AsyncAnnotationBeanPostProcessor.class)
                        .anyMatch(enabler -> beans.getBeanNamesForType(enabler, true, false).length > 0);
    }

    private boolean enter(Class<?> type, Method method, State state) {
        if (state == null || !visited.add(new Visit(type, method, state))) {
            return false;
        }
        Collector code = read(method);
        if (state != State.OPEN && code.calls.stream().map(Call::owner).anyMatch(BEGINS.asMatchPredicate())) {
            return false;
        }
        return code.calls.stream().filter(call -> state == State.OPEN || !call.deferred())
                .anyMatch(call -> follow(call, type, state, code.obtained.contains("L" + call.owner() + ";")));
    }

    /** Returns the state behind the method's proxy, or null if that begins a transaction. */
    private State inside(Class<?> type, Method method, State outside) {
        boolean isAsync = leavesThread(type, method, beans);
        if (outside == State.OPEN && !isAsync) {
            return outside;
        }
        State state = isAsync ? State.NONE : outside;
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

    /** A call of the caller's own class passes its proxy only if the caller has obtained a reference to that. */
    private boolean follow(Call call, Class<?> caller, State state, boolean isObtained) {
        if (call.owner().equals(OUTBOX)) {
            return call.name().startsWith("write") || call.name().equals("cancel");
        }
        publishes |= call.name().matches("publishEvent|registerEvent|andEvent");
        if (PLATFORM.matcher(call.owner()).lookingAt()) {
            return false;
        }
        try {
            Class<?> owner = ClassUtils.forName(call.owner().replace('/', '.'), caller.getClassLoader());
            boolean isOwn = owner.isAssignableFrom(caller) && !isObtained;
            boolean isHelper = call.descriptor().contains("L" + OUTBOX + ";") && !owner.isInterface();
            for (Class<?> type : isOwn ? List.of(caller) : isHelper ? List.of(owner) : injected(owner, caller)) {
                // An override may call the method that it overrides, so both count.
                if (Stream.of(type, owner).flatMap(each -> find(each, call).stream())
                        .anyMatch(method -> enter(type, method, isOwn ? state : inside(type, method, state)))) {
                    return true;
                }
            }
            return false;
        } catch (ClassNotFoundException | LinkageError | IllegalStateException e) {
            return false; // The class needs an optional library.
        }
    }

    private static Optional<Method> find(Class<?> type, Call call) {
        return Stream.of(ReflectionUtils.getAllDeclaredMethods(type)).filter(method ->
                method.getName().equals(call.name()) && Type.getMethodDescriptor(method).equals(call.descriptor()))
                .findFirst();
    }

    /** Of several beans of a type, it returns those that Spring has given to the caller. */
    private List<Class<?>> injected(Class<?> type, Class<?> caller) {
        List<String> names = beanNames(type);
        return classesOf(names.size() < 2 ? names : beanNames(caller).stream()
                .flatMap(name -> Stream.of(beans.getDependenciesForBean(name))).filter(names::contains).toList());
    }

    private List<String> beanNames(Class<?> type) {
        return classes.keySet().stream().filter(name -> type.isAssignableFrom(classes.get(name))).toList();
    }

    private List<Class<?>> classesOf(List<String> names) {
        return names.stream().<Class<?>>map(classes::get).distinct().toList();
    }

    private static Collector read(Method method) {
        var code = new Collector();
        try {
            ClassFiles.visit(method.getDeclaringClass(), new ClassVisitor(Opcodes.ASM9) {
                @Override
                public MethodVisitor visitMethod(int flags, String name, String descriptor, String s, String[] e) {
                    return name.equals(method.getName()) && descriptor.equals(Type.getMethodDescriptor(method))
                            ? code : null;
                }
            });
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        return code;
    }

    private static final class Collector extends MethodVisitor {
        final List<Call> calls = new ArrayList<>();
        final Set<String> obtained = new HashSet<>();
        private final List<Handle> lambdas = new ArrayList<>();

        Collector() {
            super(Opcodes.ASM9);
        }

        @Override
        public void visitInvokeDynamicInsn(String name, String descriptor, Handle bootstrap, Object... arguments) {
            Stream.of(arguments).filter(Handle.class::isInstance).map(Handle.class::cast).forEach(lambdas::add);
        }

        @Override
        public void visitMethodInsn(int opcode, String owner, String name, String descriptor, boolean isInterface) {
            boolean deferred = !CALLS_AT_ONCE.matcher(owner).matches();
            lambdas.forEach(it -> calls.add(new Call(it.getOwner(), it.getName(), it.getDesc(), deferred)));
            lambdas.clear();
            calls.add(new Call(owner, name, descriptor, false));
            obtained.add(Type.getReturnType(descriptor).getDescriptor());
        }

        @Override
        public void visitFieldInsn(int opcode, String owner, String name, String descriptor) {
            obtained.add(descriptor);
        }

        @Override
        public void visitTypeInsn(int opcode, String type) {
            obtained.add("L" + type + ";");
        }
    }
}
