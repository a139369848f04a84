package io.github.postrider.spring.internal.base.transaction;

import java.util.List;
import org.apache.ibatis.exceptions.PersistenceException;
import org.apache.ibatis.session.ExecutorType;
import org.mybatis.spring.SqlSessionHolder;
import org.springframework.dao.support.DataAccessUtils;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** MyBatis's batch executor holds statements back until the commit, and ignores Spring's flush. */
final class MyBatisBatches {
    private MyBatisBatches() {}

    static void flush() {
        for (Object resource : List.copyOf(TransactionSynchronizationManager.getResourceMap().values())) {
            if (resource instanceof SqlSessionHolder holder && holder.getExecutorType() == ExecutorType.BATCH) {
                try {
                    holder.getSqlSession().flushStatements();
                } catch (PersistenceException e) {
                    var translator = holder.getPersistenceExceptionTranslator();
                    throw translator == null ? e : DataAccessUtils.translateIfNecessary(e, translator);
                }
            }
        }
    }
}
