-- Has the kinds of lines that mysqldump --databases writes on a server with GTIDs and other accounts.
/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;
SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ '3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5,
4e11fa47-71ca-11e1-9e33-c80aa9429562:1-9';
CREATE DATABASE /*!32312 IF NOT EXISTS*/ `store` /*!40100 DEFAULT CHARACTER SET utf8mb4 */;
USE `store`;
CREATE TABLE `product` (`id` int PRIMARY KEY, `stock` int NOT NULL, `gone` tinyint(1) GENERATED ALWAYS AS (`stock` < 1) STORED,
  `since` datetime NOT NULL DEFAULT '0000-00-00 00:00:00', `picture` blob, `tags` json);
INSERT INTO `product` (`id`, `stock`, `picture`, `tags`) VALUES (1,0,0xff00,'[\"茶\"]');
CREATE TABLE `orders` (`id` char(36) PRIMARY KEY, `user_name` varchar(64), `live_user` varchar(64) UNIQUE, `state` varchar(16));
INSERT INTO `orders` VALUES ('1','old',NULL,'paid');
CREATE TABLE `payment` (`order_id` char(36));
DELIMITER ;;
/*!50003 CREATE*/ /*!50017 DEFINER=`admin`@`%`*/ /*!50003 TRIGGER `deduct` BEFORE INSERT ON `orders` FOR EACH ROW BEGIN
  UPDATE product SET stock = stock - 1 WHERE stock > 0;
  IF ROW_COUNT() = 0 THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'it''s sold out'; END IF;
END */;;
CREATE DEFINER=`admin`@`%` FUNCTION `units`() RETURNS int RETURN (SELECT stock FROM product) ;;
DELIMITER ;
/*!50001 CREATE DEFINER=`viewer`@`localhost` SQL SECURITY DEFINER VIEW `offer` AS select `units`() AS `units` */;
/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
