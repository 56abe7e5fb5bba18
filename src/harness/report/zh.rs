//! The report in Chinese. It is translated when it is finished: a text is looked up as it stands in English, with `{}`
//! for what changes in it.

use super::section::Section;

pub(super) fn translate(section: &mut Section) {
    section.title = translated(&section.title);
    section.note = translated(&section.note);
    section
        .head
        .iter_mut()
        .chain(section.rows.iter_mut().flatten())
        .for_each(|text| *text = translated(text));
    for (english, chinese) in TEXTS {
        section.chart = section
            .chart
            .replace(&format!(">{english}<"), &format!(">{chinese}<"));
    }
}

/// A text that is not in the table is a name, a number or a command, or several texts in turn.
pub(super) fn translated(text: &str) -> String {
    if let Some((_, chinese)) = TEXTS.iter().find(|(english, _)| *english == text) {
        return chinese.to_string();
    }
    if let Some(sentence) = text
        .strip_suffix('.')
        .filter(|sentence| !sentence.is_empty())
    {
        return translated(sentence) + "。";
    }
    let split = |(between, instead): (&str, &str)| {
        let (first, rest) = text.split_once(between)?;
        let (first, rest) = (translated(first), translated(rest));
        let is_chinese = |text: &str| text.chars().any(|c| c > '\u{2e80}');
        let between = if is_chinese(&first) || is_chinese(&rest) {
            instead
        } else {
            between
        };
        Some(format!("{first}{between}{rest}"))
    };
    let matched = || {
        TEXTS
            .iter()
            .find_map(|(english, chinese)| matched(text, english, chinese))
    };
    let parts = || {
        [("; ", "；"), (": ", "："), (", ", "，")]
            .into_iter()
            .find_map(split)
    };
    split((". ", "。"))
        .or_else(matched)
        .or_else(parts)
        .unwrap_or_else(|| text.to_string())
}

/// The Chinese text with what stands in the place of each `{}`, which is a name or a number.
fn matched(text: &str, english: &str, chinese: &str) -> Option<String> {
    let mut parts = english.split("{}");
    let mut rest = text.strip_prefix(parts.next()?)?;
    let mut result = chinese.to_string();
    for part in parts {
        let end = if part.is_empty() {
            rest.len()
        } else {
            rest.find(part)?
        };
        let value = rest.get(..end).filter(|value| !has_words(value))?;
        result = result.replacen("{}", &translated(value), 1);
        rest = &rest[end + part.len()..];
    }
    rest.is_empty().then_some(result)
}

/// Whether it is more than names and numbers.
fn has_words(text: &str) -> bool {
    let is_word = |word: &str| word.len() > 1 && word.chars().all(|c| c.is_ascii_lowercase());
    let words: Vec<_> = text.split(' ').collect();
    text.contains(": ")
        || words
            .windows(2)
            .any(|two| is_word(two[0]) && is_word(two[1]))
}

#[rustfmt::skip]
const TEXTS: &[(&str, &str)] = &[
    ("Ways to sell, compared", "限量抢购方案对比"),

    // What should I choose?
    ("What should I choose?", "该选哪种方案？"),
    ("HELD", "成立"),
    ("VIOLATED", "违反"),
    ("UNKNOWN", "未知"),
    ("NOT VALID", "无效"),
    ("no promise was broken where it must hold", "凡应遵守的承诺均未被打破"),
    ("a promise was broken where it must hold, or held where it must break", "有承诺在应遵守处被打破，或在应打破处未被打破"),
    ("not everything could be decided", "部分结论无法判定"),
    ("what must oversell did not, so this load proves nothing", "应当超卖的对照组没有超卖，因此这次负载什么也证明不了"),
    ("A quick run: take standard before a decision", "这是快速运行：做决定前请用 standard 再跑一次"),
    ("Take {}", "建议选用 {}"),
    ("oversells nothing", "不超卖"),
    ("{} orders/s", "每秒 {} 单"),
    ("{} µs of CPU per order", "每单 CPU {} µs"),
    ("look yourself what an answer of your servers survives", "请自行确认你的服务器的应答能经受什么故障"),
    ("no other server to operate", "无需运维其他服务器"),
    ("needs {} as well", "另需 {}"),
    ("not told apart from {}", "与 {} 无法区分"),
    ("in a crowd", "人群抢购时"),
    ("under faults", "故障下"),
    ("an answer survives", "应答持久性"),
    ("orders/s", "单/秒"),
    ("p50 / p99 ms at 70 %", "70 % 负载 p50 / p99 毫秒"),
    ("CPU µs per order", "每单 CPU µs"),
    ("fairness", "公平性"),
    ("s to recover", "恢复秒数"),
    ("to operate as well", "另需运维"),
    ("holds", "成立"),
    ("holds in {} of {}", "{} / {} 项成立"),
    ("oversells {}", "超卖 {}"),
    ("oversells", "超卖"),
    ("violated", "违反"),
    ("violated({})", "违反({})"),
    ("unknown", "未知"),
    ("ok", "成立"),
    ("not tried", "未测试"),
    ("fsync", "落盘"),
    ("second", "最多丢一秒"),
    ("memory", "仅内存"),

    // What was violated, and what a fault did.
    ("What was violated?", "违反了什么？"),
    ("In the trial where it was worst", "取最差的一次试验"),
    ("`flashlock check {}` shows the events", "运行 `flashlock check {}` 可查看相关事件"),
    ("{} units were sold at once, of {}", "同时售出 {} 件，总共只有 {} 件"),
    ("{} of {} are left, and live orders have {}", "{} 件剩余（共 {} 件），而有效订单占 {} 件"),
    ("the gate has {} left, and {} that are not booked", "闸门剩余 {} 件，另有 {} 单未入库"),
    ("nothing was sold, and {} are left", "一件未售出，剩余 {} 件"),
    ("{} have several live orders", "{} 有多个有效订单"),
    ("{} were answered with an order that is not there, not theirs, or not what they asked for", "{} 得到的订单不存在、不属于他们或与要求不符"),
    ("{} have an order all the same", "{} 仍然有订单"),
    ("orders of {} have more or fewer", "{} 的订单事件数不符"),
    ("{} got one though they came after a refusal, and {} are left", "{} 人在售罄答复之后仍买到，剩余 {} 件"),
    ("{} answers are not", "{} 个应答不符合约定"),
    ("What if something breaks?", "出故障时会怎样？"),
    ("{} of {} as expected", "{} / {} 项符合预期"),
    ("A buyer stops at a point of its purchase, and something breaks", "一名买家停在购买的某一步，此时发生故障"),
    ("violated(n): n units too many were sold", "违反(n)：多卖了 n 件"),
    ("Each cell over time: the fault in grey, who has the lock as bars, orders as ticks", "各单元随时间变化：灰色为故障，横条为持锁者，短线为订单"),
    ("Faults over time", "故障随时间变化"),
    ("verdict", "结论"),
    ("expected", "预期"),
    ("what the server said to the buyer, and why", "服务器对该买家的答复及原因"),
    ("refused by the fence", "被防护令牌拒绝"),
    ("orders/s meanwhile", "故障期间单/秒"),
    ("ms until the next order", "到有人买到的毫秒数"),
    ("not proven", "未证明"),
    ("no write after one with a newer token", "新令牌写入后不再有旧令牌写入"),
    ("{} writes had an older token than one before them", "{} 次写入的令牌比之前的更旧"),
    ("{} left {} where {} were left, as if {} had not bought", "{} 写成剩余 {} 件（原有 {} 件），如同 {} 未曾购买"),
    ("a later holder has a higher token", "后来的持锁者令牌更大"),
    ("{} holders had no higher token than one before them", "{} 个持锁者的令牌不大于之前的"),
    ("who asks for a lock is answered in time", "请求锁者按时得到答复"),
    ("{} had no answer by their deadline", "{} 个请求到期仍无答复"),
    ("as expected", "符合预期"),
    ("UNEXPECTED", "不符合预期"),
    ("too long without a sale", "太久无人买到"),
    ("the fault did not land", "故障未生效"),
    ("{} at its {}", "{}（{} 时）"),
    ("it takes from what is there", "按现有库存扣减"),
    ("it writes what it had read", "写回了先前读到的值"),
    ("another has claimed the stock", "库存已被他人占用"),
    ("another has claimed the stock since", "库存此后已被他人占用"),
    ("the row has another version", "该行版本已变"),
    ("the row is locked", "该行已加锁"),
    ("the database keeps the lock", "锁由数据库持有"),
    ("the database decides", "由数据库决定"),
    ("nothing was written", "什么也没有写入"),
    ("a COMMIT on its way cannot be taken back, and who waits for the row has read the stock before", "已发出的 COMMIT 无法撤回，而等待该行者早已读过库存"),
    ("another has a majority, too", "另一方也取得了多数"),
    ("four votes are left", "还剩四票"),
    ("it notices with its next renewal, a second later", "一秒后续租时才得知"),
    ("it is bought through the database, or by who finds it held", "经由数据库买到，或由发现占位者代为下单"),
    ("it is released again, or ends with its lease", "会再次释放，或随租约结束"),
    ("it looks at its clock before COMMIT, and rolls back", "COMMIT 前核对时钟，于是回滚"),
    ("it looks at its clock before it writes", "写入前核对时钟"),
    ("its lease has not ended", "其租约尚未结束"),
    ("it writes what it had read, and its lease has not ended", "写回了先前读到的值，且租约尚未结束"),
    ("it writes what it had read, and it is the youngest holder", "写回了先前读到的值，且它是最新的持锁者"),
    ("its lease is renewed", "租约已续"),
    ("its node is found by its name", "可按名字找到其节点"),
    ("its order is there, and answered to the same key", "订单已在，对同一键如实答复"),
    ("its own clock is right, and a majority forgot", "自身时钟正确，而多数服务器已遗忘"),
    ("its own clock is right, and the server forgot", "自身时钟正确，而服务器已遗忘"),
    ("its own clock is right, and the server's is not", "自身时钟正确，而服务器时钟有误"),
    ("its rows are free with its connection", "行锁随连接释放"),
    ("its unit is held for it until another books it", "占位保留，直到他人代为下单"),
    ("its unit is held for it until it is booked", "占位保留，直到下单"),
    ("rivals wait for the end of its lease", "他人等待其租约结束"),
    ("sessions outlive their leader", "会话不因领导者更换而结束"),
    ("sessions outlive their leader; the fence answers for one that does not", "会话不因领导者更换而结束；若有例外由防护令牌兜底"),
    ("the database decides, and the gate is healed", "由数据库决定，闸门随后修复"),
    ("the gate is healed, and its script loaded again", "闸门已修复，脚本已重新加载"),
    ("the lock is there, and its scripts are loaded again", "锁仍在，脚本已重新加载"),
    ("the next renewal is in time", "下一次续租仍及时"),
    ("three of five are a majority", "五台中三台即多数"),
    ("what may have been granted is given back, and asked for again", "可能已授予的锁先归还再重新请求"),
    ("who waits finds another version", "等待者发现版本已变"),
    ("who waits reads the stock after", "等待者之后才读库存"),
    ("a rival has booked it, and its buyer has that one order", "他人已代为下单，买家得到的就是这一单"),
    ("four others grant the lock", "其余四台授予了锁"),
    ("three of five grant the lock", "五台中三台授予了锁"),
    ("it gives a unit back to what it had read", "按先前读到的值归还一件"),
    ("it sells, and slowly", "照常售卖，但较慢"),
    ("its own clock is right, and the replica does not know of it", "自身时钟正确，而副本不知道这把锁"),
    ("leases are measured by the time that has passed", "租约按流逝的时间计算"),
    ("sessions end by the time that has passed, and not by the wall clock", "会话按流逝的时间结束，不看挂钟"),
    ("no client gets a lock", "无人能取得锁"),
    ("no client gets a majority until they are back", "恢复之前无人能取得多数"),
    ("the database sells alone", "由数据库独自售卖"),
    ("the database sells alone, and the gate is healed after that", "由数据库独自售卖，闸门随后修复"),
    ("the replica has its lock", "副本上有这把锁"),

    ("it renews no lease", "它从不续租"),
    ("and another has claimed the stock", "而库存已被他人占用"),
    ("Rivals buy, wait or are kept out; then it is put right", "其他买家买到、等待或被挡在外面，随后故障恢复"),
    ("`flashlock faults NAME` plays a cell again", "运行 `flashlock faults NAME` 可重放某一格"),
    ("not {}", "不是 {}"),

    // How fast, and how long.
    ("How fast is it?", "速度如何？"),
    ("Geometric means over blocks", "各区组的几何平均值"),
    ("Geometric means over blocks with 95 % intervals", "各区组的几何平均值及 95 % 区间"),
    ("with 95 % intervals", "附 95 % 区间"),
    ("A row that did not always sell out has no figure", "并非每次都售罄的行不给出数值"),
    ("sold out", "售罄次数"),
    ("{} of {}", "{} / {}"),
    ("{} lost a server", "{} 次有服务器退出"),
    ("orders/s until sold out", "售罄前单/秒"),
    ("s to sell out", "售罄用时（秒）"),
    ("refusals/s after that", "售罄后拒绝/秒"),
    ("accepted/s", "受理/秒"),
    ("fairness of waits", "等待公平性"),
    ("product page: p50 ms", "商品页 p50 毫秒"),
    ("Which sells faster?", "哪种卖得更快？"),
    ("Selling rate as a multiple of {}'s in the same block", "同一区组内售出速度与 {} 之比"),
    ("A difference has to be larger than what that may differ from itself", "差异必须大于该方案与自身的差异"),
    ("times as fast", "速度倍数"),
    ("itself", "与自身相比"),
    ("{} (again)", "{}（重复）"),
    ("{} (again), {}", "{}（重复），{}"),
    ("faster", "更快"),
    ("slower", "更慢"),
    ("not told apart", "无法区分"),
    ("too few blocks", "区组太少"),
    ("client-bound", "受买家端限制"),
    ("another durability", "持久性等级不同"),
    ("did not always sell out", "并非每次售罄"),
    ("How long do buyers wait?", "买家要等多久？"),
    ("Capacity is the highest rate at which 99 of 100 buyers wait 250 ms at most and the queue does not grow", "容量指 100 名买家中有 99 名等待不超过 250 毫秒且队列不增长的最高速率"),
    ("Beside it p50 / p90 / p99 in ms at a share of that, from when a buyer was due", "其旁为相应负载比例下从预定时刻算起的 p50 / p90 / p99 毫秒"),
    ("With too few samples for p99, the highest quantile that has enough", "p99 样本不足时，给出样本足够的最高分位数"),
    ("The chart is at 70 %", "图为 70 % 负载"),
    ("orders/s at most", "最高单/秒"),
    ("{} buyers came each second, whatever the answers", "每秒到来 {} 名买家，不论应答如何"),
    ("From when a buyer was due until the answer that tells of the order", "从买家预定时刻到得知订单的应答"),
    ("With 100 samples beyond a quantile, or not at all", "分位数之外至少有 100 个样本，否则不给出"),
    ("CLIENT-BOUND", "受买家端限制"),
    ("buyers were sent late", "买家请求发出过晚"),
    ("buyers/s", "买家/秒"),
    ("booked: p50 ms", "已下单 p50 毫秒"),
    ("p90 ms", "p90 毫秒"),
    ("p99 ms", "p99 毫秒"),
    ("without its queue: p50 ms", "不含排队 p50 毫秒"),
    ("without its queue: p99 ms", "不含排队 p99 毫秒"),
    ("accepted: p50 ms", "已受理 p50 毫秒"),
    ("refused: p50 ms", "被拒绝 p50 毫秒"),
    ("sent late: p99 ms", "发送延迟 p99 毫秒"),
    ("seconds since the first click", "距首次点击的秒数"),
    ("units sold, in one block", "一个区组内售出件数"),
    ("percent of buyers", "买家百分比"),
    ("ms waited at most", "最长等待毫秒"),
    ("What changes it?", "受什么影响？"),
    ("Orders a second until it is sold out, over {}", "售罄前每秒订单数随 {} 的变化"),
    ("All else is the same", "其余条件相同"),
    ("{}, batch {}", "{}，批量 {}"),
    ("{}, async", "{}，异步"),

    // What it costs.
    ("What does an order cost?", "一单的成本是多少？"),
    ("Work for each order until it is sold out, and answers that decide nothing", "售罄前每单的工作量，以及没有结果的应答"),
    ("CPU µs: all", "CPU µs 合计"),
    ("service", "服务"),
    ("database", "数据库"),
    ("lock server", "锁服务器"),
    ("its commands", "其命令数"),
    ("bytes of log", "日志字节"),
    ("fsyncs", "落盘次数"),
    ("CPU µs of a refusal", "每次拒绝 CPU µs"),
    ("busy", "繁忙"),
    ("outside the contract", "不符合约定"),
    ("cores of the buyers", "买家占用核数"),

    // The textbook's table.
    ("As the textbooks compare them", "教科书式对比"),
    ("concurrency: orders/s", "并发：单/秒"),
    ("consistency", "一致性"),
    ("All but the last column is from this run", "除末列外均来自本次运行"),
    ("reliability", "可靠性"),
    ("faults survived", "经受住的故障"),
    ("complexity: commands beside the database", "复杂度：数据库之外的命令数"),
    ("where it fits", "适用场景"),
    ("holds, also under faults", "成立，故障下亦然"),
    ("holds in a crowd", "人群抢购时成立"),
    ("a critical section that calls other systems", "临界区内要调用其他系统"),
    ("locks that must outlive one Redis server", "锁必须在单台 Redis 故障后仍有效"),
    ("locks where ZooKeeper is operated already", "已在运维 ZooKeeper 的场合"),
    ("locks where etcd is operated already", "已在运维 etcd 的场合"),
    ("a comparison with redlock", "用来与 redlock 对比"),
    ("showing what the others are for", "用来说明其他方案的意义"),
    ("locks without another server", "不想增加服务器的锁"),
    ("most sales: nothing else to operate, and hard to get wrong", "大多数售卖：无需其他运维，也不易出错"),
    ("checks that one UPDATE cannot express", "一条 UPDATE 无法表达的检查"),
    ("stock that few want at the same time", "同时争抢者不多的库存"),
    ("locks across tables without another server", "跨表加锁且不增加服务器"),
    ("the largest crowds, and answers before the booking (booking async)", "最大的人群，以及先应答后下单（异步）"),
    ("a comparison with redis-lua", "与 redis-lua 作对比"),

    // Safety, validity, place.
    ("Controls", "对照组"),
    ("They have no lock", "它们没有锁"),
    ("If they oversell, this load finds what is unsafe", "若它们超卖，说明该负载能发现不安全的方案"),
    ("Which promises?", "检查了哪些承诺？"),
    ("no more is sold than there was", "售出不超过库存"),
    ("stock and orders agree", "库存与订单一致"),
    ("one live order per user", "每个用户一个有效订单"),
    ("an order that was confirmed is there", "已确认的订单确实存在"),
    ("who was refused, or never asked, has none", "被拒绝或从未请求者没有订单"),
    ("one event for each change of an order", "订单每次变化对应一个事件"),
    ("sold out means sold out", "售罄即真售罄"),
    ("every answer is in the contract", "所有应答符合约定"),
    ("Can this run carry a decision?", "本次运行能支撑决定吗？"),
    ("A decision needs a control that oversold, and a first strategy that is about as fast in both of its sales", "做决定需要对照组超卖，且首个方案与自身速度相近"),
    ("sales without a lock that oversold", "无锁售卖中超卖的次数"),
    ("the first strategy: second sale / first sale", "首个方案与自身之比"),
    ("blocks", "区组"),
    ("limited by the buyers themselves", "受买家端限制的行"),
    ("lost a server", "有服务器退出的行"),
    ("none", "无"),
    ("Where did it run?", "在哪里运行？"),
    ("As it was asked for, and as machine and servers said themselves", "按要求的选项，以及机器和服务器自己的报告"),
    ("How do I repeat it?", "如何重复？"),
    ("the same run", "同样的运行"),
    ("this report", "本报告"),
    ("the events behind a verdict", "结论背后的事件"),
    ("a choice for other requirements", "按其他要求选择"),

    // Names of loads.
    ("{}, stairs", "{}，阶梯"),
    ("{}, unpaid", "{}，未付款"),

    // Against an earlier run.
    ("How does it compare with the baseline?", "与基准运行相比如何？"),
    ("Each figure as a multiple of the baseline's", "各数值与基准之比"),
    ("A difference has to be larger than what a strategy differs from itself in either run", "差异必须大于两次运行中同一方案与自身的差异"),
    ("figure", "数值"),
    ("times", "倍数"),
    ("improved", "变好"),
    ("worse", "变差"),
];

#[cfg(test)]
mod tests {
    use strum::IntoEnumIterator;

    use super::*;
    use crate::domain::strategy::StrategyKind;
    use crate::harness::bench::fault::{FaultPlan, Profile};

    /// A run shows only some of them.
    #[test]
    fn all_strategies_and_faults_are_translated() {
        let all = FaultPlan {
            only: Vec::new(),
            strategies: Vec::new(),
            profile: Profile::Full,
            spare: false,
        };
        let faults = all.cells().into_iter().map(|cell| cell.of.why);
        for text in StrategyKind::iter()
            .map(|kind| kind.profile().choose_it_for)
            .chain(faults)
        {
            assert!(!has_words(&translated(text)), "{text}");
        }
    }
}
