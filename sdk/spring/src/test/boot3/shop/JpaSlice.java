package shop;

import org.springframework.boot.test.autoconfigure.orm.jpa.DataJpaTest;

/** The annotation is in another package in each generation of Boot. */
@DataJpaTest(showSql = false)
abstract class JpaSlice {}
