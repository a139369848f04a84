package shop;

import org.springframework.boot.data.jpa.test.autoconfigure.DataJpaTest;

/** The annotation is in another package in each generation of Boot. */
@DataJpaTest(showSql = false)
abstract class JpaSlice {}
