<?xml version="1.0" encoding="UTF-8"?>
<soapenv:Envelope xmlns:soapenv="http://schemas.xmlsoap.org/soap/envelope/" xmlns:xsd="http://www.w3.org/2001/XMLSchema" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"><soapenv:Body><ns1:queryChildResponse xmlns:ns1="urn:ws"><return xsi:type="xsd:string"><![CDATA[<?xml version="1.0" encoding="GBK"?>
<response>
  <returnCode>00000</returnCode>
  <returnMsg>成功</returnMsg>
  <pageNo>1</pageNo><pageSize>100</pageSize><total>6</total>
  <list>
    <row><registerNo>ET22017100123</registerNo><adopteeName>孙小阳</adopteeName><adopteeIdCard/><birthday>2009-09-09</birthday><childKind>1</childKind><allowance>1000</allowance><beginMonth>201507</beginMonth><endMonth/><status>1</status><endReason/><divisionCode>220171001001</divisionCode><updateTime>2017-07-01 08:00:00</updateTime></row>
    <row><registerNo>ET22017100125</registerNo><adopteeName>孙小阳</adopteeName><adopteeIdCard>220171200909090028</adopteeIdCard><birthday>2009-09-09</birthday><childKind>1</childKind><allowance>1000</allowance><beginMonth>2015年7月</beginMonth><endMonth/><status>1</status><endReason/><divisionCode>220171</divisionCode><updateTime>2017-07-01 08:00:00</updateTime></row>
    <row><registerNo>ET22017100126</registerNo><adopteeName>孙小阳</adopteeName><adopteeIdCard>220171200909090027</adopteeIdCard><birthday>2009-09-09</birthday><childKind>1</childKind><allowance>1000</allowance><beginMonth>201507</beginMonth><endMonth>2017-06</endMonth><status>3</status><endReason/><divisionCode>220171001001</divisionCode><updateTime>2017-07-01 08:00:00</updateTime></row>
    <row><registerNo>ET22017100127</registerNo><adopteeName>孙小阳</adopteeName><adopteeIdCard>220171200909090027</adopteeIdCard><birthday>2009-09-09</birthday><childKind>1</childKind><allowance>1000</allowance><beginMonth>201507</beginMonth><endMonth/><status>1</status><endReason/><divisionCode>220171001001</divisionCode><updateTime>2017-07-01 08:00:00</updateTime><deleted>1</deleted></row>
    <row><registerNo>ET22017100128</registerNo><adopteeName>孙小阳</adopteeName><adopteeIdCard>220171200909090027</adopteeIdCard><birthday>2009-07-21</birthday><childKind>1</childKind><allowance>1000</allowance><beginMonth>201507</beginMonth><endMonth/><status>1</status><endReason/><divisionCode>220171001001</divisionCode><updateTime>2017-07-01 08:00:00</updateTime></row>
    <row><registerNo>ET22017100129</registerNo><adopteeName>孙小阳</adopteeName><adopteeIdCard>220171200909090027</adopteeIdCard><birthday>2011-03-02</birthday><childKind>1</childKind><allowance>1000</allowance><beginMonth>201507</beginMonth><endMonth/><status>1</status><endReason/><divisionCode>220171001001</divisionCode><updateTime>2017-07-01 08:00:00</updateTime></row>
  </list>
</response>]]></return></ns1:queryChildResponse></soapenv:Body></soapenv:Envelope>
