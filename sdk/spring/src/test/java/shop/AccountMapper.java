package shop;

import org.apache.ibatis.annotations.Mapper;
import org.apache.ibatis.annotations.Update;

@Mapper
public interface AccountMapper {
    @Update("UPDATE accounts SET state = #{state} WHERE id = #{id}")
    void setState(String id, String state);
}
