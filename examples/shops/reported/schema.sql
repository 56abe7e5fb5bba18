CREATE TABLE product (id TEXT PRIMARY KEY, stock INT NOT NULL);
CREATE TABLE part (item TEXT, product TEXT, units INT NOT NULL, PRIMARY KEY (item, product));
CREATE TABLE orders (id SERIAL PRIMARY KEY, buyer TEXT NOT NULL, state TEXT NOT NULL, is_overdue BOOL NOT NULL DEFAULT false);
CREATE TABLE line (order_id INT, item TEXT, quantity INT NOT NULL, first_quantity INT NOT NULL, PRIMARY KEY (order_id, item));
INSERT INTO product VALUES ('tea', 0), ('cup', 0);
INSERT INTO part VALUES ('tea', 'tea', 1), ('cup', 'cup', 1), ('set', 'tea', 2), ('set', 'cup', 1);
