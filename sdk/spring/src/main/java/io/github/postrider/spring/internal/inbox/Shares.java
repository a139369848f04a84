package io.github.postrider.spring.internal.inbox;

import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.Semaphore;
import javax.sql.DataSource;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.BeanWrapperImpl;
import org.springframework.jdbc.datasource.DelegatingDataSource;

/**
 * What the groups of one application share.
 *
 * @param bytes each group's part of the memory for unfinished records
 * @param connections a worker holds one of these during each step
 */
public record Shares(long bytes, Semaphore connections) {
    public static final long BYTES = 64 << 20;
    // These are the properties of HikariCP, of Druid and Tomcat, of DBCP, and of c3p0 and UCP.
    private static final List<String> SIZES = List.of("maximumPoolSize", "maxActive", "maxTotal", "maxPoolSize");
    private static final int MAX_WRAPPERS = 10;

    /** One connection stays free, for the service's own work and for a handler's REQUIRES_NEW. */
    public static Shares of(DataSource dataSource, int groups) {
        return new Shares(BYTES / groups, new Semaphore(Math.max(poolSize(dataSource) - 1, 1), true));
    }

    private static int poolSize(DataSource outermost) {
        Object source = outermost;
        for (int i = 0; i < MAX_WRAPPERS && source != null; i++) {
            var bean = new BeanWrapperImpl(source);
            for (String name : SIZES) {
                if (bean.isReadableProperty(name) && bean.getPropertyValue(name) instanceof Integer size && size > 0) {
                    return size;
                }
            }
            source = within(source);
        }
        return Integer.MAX_VALUE;
    }

    private static Object within(Object wrapper) {
        if (wrapper instanceof DelegatingDataSource delegating) {
            return delegating.getTargetDataSource();
        }
        Object target = AopProxyUtils.getSingletonTarget(wrapper);
        try {
            // Asked for a DataSource, a wrapper would answer with itself.
            return target != null ? target : ((DataSource) wrapper).unwrap(AutoCloseable.class);
        } catch (SQLException | RuntimeException e) {
            return null;
        }
    }
}
