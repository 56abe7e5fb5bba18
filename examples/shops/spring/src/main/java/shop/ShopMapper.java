package shop;

import java.util.List;
import java.util.Optional;
import org.apache.ibatis.annotations.Insert;
import org.apache.ibatis.annotations.Mapper;
import org.apache.ibatis.annotations.Select;
import org.apache.ibatis.annotations.Update;

@Mapper
interface ShopMapper {
  record Product(long id, int stock) {}

  @Select("SELECT id, stock FROM product")
  List<Product> products();

  @Update("UPDATE product SET stock = stock - 1 WHERE id = #{product} AND stock >= 1")
  boolean deduct(long product);

  @Insert("INSERT INTO orders (product_id, user_id, state) VALUES (#{product}, #{user}, #{state})")
  void insertOrder(long product, long user, String state);

  @Select("SELECT state FROM orders WHERE product_id = #{product} AND user_id = #{user}")
  Optional<String> orderState(long product, long user);
}
